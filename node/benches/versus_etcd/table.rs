//! Tables with a row for each variant and a column for each number of clients.

use crate::Options;
use crate::figure::Figure;
use anyhow::Result;
use std::collections::BTreeMap;

pub(crate) struct Row {
    name: String,
    /// The figures of all rounds, by the number of clients.
    cells: BTreeMap<usize, Vec<Figure>>,
}

/// Measures each cell once per round, with the variants taking turns, and prints the medians.
pub(crate) async fn run<V>(
    options: &Options,
    title: &str,
    variants: &[V],
    name: impl Fn(&V) -> String,
    measure: impl AsyncFn(&V, usize) -> Result<Figure>,
) -> Result<Vec<Row>> {
    let row = |variant| Row {
        name: name(variant),
        cells: BTreeMap::new(),
    };
    let mut rows: Vec<Row> = variants.iter().map(row).collect();
    for _ in 0..options.rounds {
        for &clients in &options.clients {
            for (row, variant) in rows.iter_mut().zip(variants) {
                let figure = measure(variant, clients).await?;
                eprintln!("{clients:>4} clients  {:<28} {}", row.name, figure.cell());
                row.cells.entry(clients).or_default().push(figure);
            }
        }
    }
    println!(
        "\n{title}: {} bytes, {} rounds of {} s",
        options.value_len, options.rounds, options.seconds
    );
    let columns = rows[0].cells.keys();
    print_line("", columns.clone().map(|count| format!("{count} clients")));
    print_line("---", columns.map(|_| "---".to_owned()));
    for row in &rows {
        print_line(&row.name, row.cells.values().map(|it| median(it).cell()));
    }
    Ok(rows)
}

fn median(rounds: &[Figure]) -> &Figure {
    let mut sorted: Vec<&Figure> = rounds.iter().collect();
    sorted.sort_by(|a, b| a.measured.rate().total_cmp(&b.measured.rate()));
    sorted[sorted.len() / 2]
}

/// Prints the ratios of two rows, computed within each round.
pub(crate) fn print_ratios(ours: &Row, theirs: &Row, name: &str, of: impl Fn(&Figure) -> f64) {
    let cells = ours.cells.iter().map(|(clients, rounds)| {
        let pairs = rounds.iter().zip(&theirs.cells[clients]);
        median_and_range(pairs.map(|(ours, theirs)| of(ours) / of(theirs)).collect())
    });
    print_line(
        &format!("{name}: {} over {}", ours.name, theirs.name),
        cells,
    );
}

pub(crate) fn median_and_range(mut values: Vec<f64>) -> String {
    values.sort_by(f64::total_cmp);
    let (min, max) = (values[0], values[values.len() - 1]);
    format!("{:.2} ({min:.2} to {max:.2})", values[values.len() / 2])
}

fn print_line(name: &str, cells: impl Iterator<Item = String>) {
    println!("| {name} | {} |", cells.collect::<Vec<_>>().join(" | "));
}
