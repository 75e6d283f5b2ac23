//! Records what four threads do with an atomic integer, and checks that it is linearizable. Replace
//! the integer with a data structure or a client of your own.

use std::sync::Mutex;
use std::sync::atomic::{AtomicI32, Ordering};

use ordeal_checker::history::{History, Op, Type};
use ordeal_checker::{Options, Verdict, check, models};

fn main() {
    let register = &AtomicI32::new(0);
    let ops = Mutex::new(Vec::new());
    let record = &|op: Op| ops.lock().expect("no thread panics").push(op);
    std::thread::scope(|scope| {
        for process in 0..4 {
            scope.spawn(move || {
                for value in 1..=100 {
                    // Record the invocation before the call, and the completion after it.
                    record(Op::new(process, Type::Invoke, "write", value));
                    register.store(value, Ordering::SeqCst);
                    record(Op::new(process, Type::Ok, "write", value));

                    record(Op::new(process, Type::Invoke, "read", ()));
                    let seen = register.load(Ordering::SeqCst);
                    record(Op::new(process, Type::Ok, "read", seen));
                }
            });
        }
    });
    let ops = ops.into_inner().expect("no thread panics");
    let history: History = ops.into_iter().collect();
    let report = check(&history, &Options::new(models::register::MODEL));
    assert_eq!(report.verdict, Verdict::Valid, "{:?}", report.reason);
    println!("the history is linearizable");
}
