//! Writes a history as CSV, with one row for each operation.

use ordeal_checker::history::History;

pub(crate) fn csv(history: &History) -> Vec<u8> {
    let mut table = csv::Writer::from_writer(Vec::new());
    table
        .write_record(["client", "op", "key", "value", "status", "start", "end"])
        .unwrap();
    for call in history.calls().unwrap().iter() {
        let [start, end] = [call.invoke, call.complete].map(|it| history.op(it as usize));
        let value = if start.value.is_null() {
            end.value
        } else {
            start.value
        };
        let row = (
            start.process,
            start.f,
            start.key.as_str(),
            value.to_string(),
            end.type_,
            start.time,
            end.time,
        );
        table.serialize(row).unwrap();
    }
    table.into_inner().unwrap()
}
