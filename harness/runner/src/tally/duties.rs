//! What each node owes after a rebuilt crash. These are the rules of a run, with the recorded run as the
//! evidence of what the nodes can do.

use std::collections::HashMap;
use std::time::Duration;

use ordeal_checker::history::{Op, Type};
use ordeal_system::Outcome;
use ordeal_system::generator::Invocation;

use super::measurement::{Access, Measurement, Period};
use super::readback::Readback;
use super::timeline::{Expectations, Service, Timeline};
use crate::plan::Plan;
use crate::recorder::Line;

#[derive(Debug, Default, Clone)]
pub(crate) struct Duties {
    timeline: Timeline,
    expected: Expectations,
    readback: Readback,
}

impl Duties {
    /// `lines` are those of the recorded run before its first restart.
    pub(crate) fn new(plan: &Plan, lines: &[Op]) -> Duties {
        let (parts, mut calls, mut duties) = (plan.parts(), HashMap::new(), Duties::default());
        for op in lines {
            let call = calls
                .insert(op.process, op)
                .filter(|_| op.type_ != Type::Invoke);
            let workload = parts.iter().position(|it| it.has(op.process));
            let mut nodes = plan.system.nodes.iter();
            let node = nodes.position(|it| Line::from(op).node == Some(&it.name));
            let (Some(call), Some(workload), Some(node)) = (call, workload, node) else {
                continue;
            };
            let invocation = Invocation {
                f: call.f.clone().into(),
                key: None,
                value: call.value.clone(),
            };
            let is_read = plan.loaded.playbook.workloads[workload]
                .kind
                .is_read_only(&invocation);
            let measurement = Measurement {
                group: None,
                workload,
                access: if is_read { Access::Read } else { Access::Write },
                has_result: is_read,
                outcome: if op.type_ == Type::Ok {
                    Outcome::Ok
                } else {
                    Outcome::Info
                },
                is_unmet: false,
                node,
                answered_by: Some(node),
                home: node,
                refused: false,
                is_refusal: false,
                invoked_ns: 0,
                latency: Duration::ZERO,
            };
            duties.timeline.add(0, None, None, &measurement);
        }
        duties
    }

    /// From now on, each node must serve again.
    pub(crate) fn renew(&mut self, now_ns: u64) {
        self.expected.heal(self.timeline.mark(now_ns));
        self.readback = Readback::default();
    }

    pub(crate) fn count(&mut self, time_ns: u64, line: Line<'_>, mut op: Measurement) {
        if op.access == Access::Read {
            self.readback.count(Period::Final, time_ns, line, &op);
        } else {
            op.access = Access::Write;
        }
        self.timeline.add(time_ns, None, line.error, &op);
    }

    /// A node that fails the reads or the writes of a workload.
    pub(crate) fn failing(&self, plan: &Plan, workload: usize, access: Access) -> Option<String> {
        let service = Service {
            timeline: &self.timeline,
            expected: &self.expected,
        };
        let unserved = service.unserved(0, Duration::MAX).into_iter();
        let mut own = unserved.filter(|it| (it.workload, it.access) == (workload, access));
        let node = own
            .find_map(|it| it.node)
            .map(|at| &*plan.system.nodes[at].name);
        let unread = self.readback.nodes_unread(workload).pop();
        node.or(unread.filter(|_| access == Access::Read))
            .map(str::to_owned)
    }
}
