//! The systems of a benchmark, each with an optional version: `etcd=3.7.5`.

/// Those on the command line, or else the usual ones.
pub(crate) fn chosen(usual: &[&str]) -> Vec<String> {
    let words = std::env::args().skip(1);
    let named: Vec<String> = words.filter(|it| !it.starts_with('-')).collect();
    if named.is_empty() {
        return usual.iter().map(ToString::to_string).collect();
    }
    named
}

/// The flags of `ordeal` that select one.
pub(crate) fn flags(system: &str) -> Vec<String> {
    match system.split_once('=') {
        Some((name, version)) => vec![
            format!("--system={name}"),
            format!("--set=version={version}"),
        ],
        None => vec![format!("--system={system}")],
    }
}
