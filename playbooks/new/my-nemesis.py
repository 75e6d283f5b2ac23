"""Shrinks a cluster to one node, killing each node before its removal, and grows it back."""

from __future__ import annotations

from typing import Any, ClassVar

from ordeal_workload import Actions, Heal, Install, Look, Nemesis, Wait, serve


class ShrinkAndGrow(Nemesis):
    options: ClassVar[dict[str, Any]] = {"smallest": 1}

    def run(self) -> Actions:
        removed = []
        cluster = yield Look()
        voters = list(cluster.voters or cluster.nodes)
        self.random.shuffle(voters)

        while len(voters) > self.options["smallest"]:
            victim = voters.pop()
            kill = yield Install({"kill": [victim]})
            yield Wait(1)

            # One of two voters is no quorum, so the last victim must return to agree to its own removal.
            if len(voters) == 1:
                yield Heal(kill)
            yield from self.change("remove", victim)
            yield Heal(kill)
            removed.append(victim)

        for node in removed:
            yield from self.change("add", node)

    def change(self, change: str, node: str) -> Actions:
        """Ordeal skips a change that is not safe at the moment, such as during an election."""
        while (yield Install({"membership": {"do": change, "on": [node]}})).outcome == "skipped":
            yield Wait(0.5)


serve(ShrinkAndGrow)
