//! A simulated service for every model, which is correct except for the wrong answers that a [`Plan`] asks for.
//!
//! The benchmark times these histories, and `short_proofs` checks their proofs. Both go through the
//! registry, so a new model needs a line in [`jsonl`].

mod collections;
mod etcd;
mod locks;
mod logs;
mod simulation;
mod transactions;
mod values;

use simulation::run;
pub(crate) use simulation::{Plan, WrongAnswers};

/// The history of a plan.
pub(crate) fn jsonl(plan: Plan) -> String {
    match plan.model.name() {
        "register" | "stats" => run(plan, values::register, None),
        "eventual-register" => run(plan, values::eventual_register, Some(values::read_any)),
        "kv" => run(plan, values::string, None),
        "counter" | "counter-bounds" => run(plan, values::counter, None),
        "eventual-counter" => run(plan, values::eventual_counter, Some(values::read_any_sum)),
        "monotonic" => run(plan, values::monotonic, None),
        "unique-ids" | "increasing-ids" => run(plan, values::ids, None),
        "set" => run(plan, collections::small_set, None),
        "set-full" | "set-acknowledged" | "eventual-set" => {
            run(plan, collections::growing_set, Some(collections::read_all))
        }
        "append-log" => run(plan, collections::append_log, Some(collections::read_all)),
        "queue" => run(plan, collections::queue, None),
        "total-queue" => run(plan, collections::queue, Some(collections::drain)),
        "stack" => run(plan, collections::stack, None),
        "priority-queue" => run(plan, collections::priority_queue, None),
        "mutex" | "lock" => run(plan, locks::lock, None),
        "lease" | "fenced-lock" => run(plan, locks::lease, None),
        "multi-register" | "rw-register" => run(plan, transactions::registers, None),
        "list-append" => run(plan, transactions::lists, None),
        "long-fork" => run(plan, transactions::pairs, None),
        "bank" => run(plan, transactions::bank, None),
        "log" | "log-strict" => run(plan, logs::log, Some(logs::poll)),
        "kafka" => run(plan, logs::topics, Some(logs::poll_topics)),
        "watch" | "watch-latest" => run(plan, logs::watched_key, Some(logs::watch)),
        "etcd" => run(plan, etcd::store, None),
        other => panic!("the model {other} has no simulated service; add one to tests/services"),
    }
}
