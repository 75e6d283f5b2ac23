//! Finds out which modules of a crate import each other, from the text of its files.
//!
//! An import counts between the two siblings that contain its ends: if `a::b::c` uses `a::d::e`,
//! then `a::b` imports `a::d`. A module may use what its ancestors define, but a name that they
//! only import belongs to the module that it comes from. Tests do not count.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// For each module, the siblings that it imports, each with one place where it does so.
pub(crate) type Imports = BTreeMap<String, BTreeMap<String, String>>;

/// The names between the `::` of a path.
type Path<'a> = Vec<&'a str>;

/// For each module, the names that it takes from its own crate, with their paths from the root.
type Scopes<'a> = BTreeMap<Path<'a>, BTreeMap<&'a str, Path<'a>>>;

/// Reads a crate. Each file is given as its path below `src/` and its text.
pub(crate) fn read(files: &[(&str, &str)]) -> Imports {
    let files: Vec<(&str, Path, String)> = files
        .iter()
        .map(|(file, text)| (*file, module_of(file), code(text)))
        .filter(|(file, module, _)| !file.starts_with("bin/") && !module.contains(&"tests"))
        .collect();
    let modules = files.iter().map(|(_, module, _)| module.clone());
    let mut scopes: Scopes = modules.map(|module| (module, BTreeMap::new())).collect();
    for (_, module, code) in &files {
        for mut statement in code.split("use ").skip(1) {
            for (name, path) in take_tree(&mut statement, Vec::new()) {
                if let Some(path) = from_root(&scopes, module, &path) {
                    scopes.entry(module.clone()).or_default().insert(name, path);
                }
            }
        }
    }

    let mut imports = Imports::new();
    for (file, module, code) in &files {
        imports.entry(module.join("::")).or_default();
        for path in paths(code) {
            let full = from_root(&scopes, module, &path);
            if let Some(sibling) = full.and_then(|full| sibling(&scopes, module, &full)) {
                let from = module[..sibling.len()].join("::");
                let place = format!("{} in {file}", path.join("::"));
                let imported = imports.entry(from).or_default();
                imported.entry(sibling.join("::")).or_insert(place);
            }
        }
    }
    imports
}

fn module_of(file: &str) -> Path<'_> {
    match file.trim_end_matches(".rs").trim_end_matches("/mod") {
        "lib" | "main" => Vec::new(),
        inner => inner.split('/').collect(),
    }
}

/// A file's text without its comments and the tests at its end.
fn code(text: &str) -> String {
    let lines = text.lines().take_while(|l| !l.ends_with("mod tests {"));
    let code = lines.map(|line| line.split("//").next().unwrap_or_default());
    code.collect::<Vec<_>>().join("\n")
}

fn is_in_name(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// All paths of two or more names, in `use` statements and elsewhere.
fn paths(mut code: &str) -> Vec<Path<'_>> {
    let mut found = Vec::new();
    while let Some(start) = code.find(is_in_name) {
        code = &code[start..];
        let first = take_name(&mut code);
        if take(&mut code, "::") {
            found.extend(take_tree(&mut code, vec![first]));
        }
    }
    found.into_iter().map(|(_, path)| path).collect()
}

/// Consumes a token if the text begins with it.
fn take(text: &mut &str, token: &str) -> bool {
    let rest = text.trim_start().strip_prefix(token);
    *text = rest.unwrap_or(text);
    rest.is_some()
}

fn take_name<'a>(text: &mut &'a str) -> &'a str {
    let start = text.trim_start();
    *text = start.trim_start_matches(is_in_name);
    &start[..start.len() - text.len()]
}

/// Consumes the rest of a path, such as `a::{b, c as d}`. Returns each name that it would import,
/// with its whole path.
fn take_tree<'a>(text: &mut &'a str, mut path: Path<'a>) -> Vec<(&'a str, Path<'a>)> {
    if take(text, "{") {
        let mut leaves = take_tree(text, path.clone());
        while take(text, ",") {
            leaves.extend(take_tree(text, path.clone()));
        }
        take(text, "}");
        return leaves;
    }
    path.extend(Some(take_name(text)).filter(|name| *name != "self"));
    if take(text, "::") {
        return take_tree(text, path);
    }
    let alias = take(text, "as ").then(|| take_name(text));
    let name = alias.or(path.last().copied());
    name.map(|name| (name, path)).into_iter().collect()
}

/// A path as seen from the root of the crate, unless it leads into another crate.
fn from_root<'a>(scopes: &Scopes<'a>, module: &[&'a str], path: &[&'a str]) -> Option<Path<'a>> {
    let up = path.iter().take_while(|name| **name == "super").count();
    let (first, rest) = path.split_first()?;
    if *first == "crate" {
        Some(rest.to_vec())
    } else if up > 0 || scopes.contains_key(&[module, &[first]].concat()) {
        Some([&module[..module.len().checked_sub(up)?], &path[up..]].concat())
    } else {
        Some([scopes[module].get(first)?, rest].concat())
    }
}

/// The sibling of a module, or of one of its ancestors, that a path from the root leads into.
fn sibling<'a>(scopes: &Scopes<'a>, module: &[&'a str], path: &[&'a str]) -> Option<Path<'a>> {
    let depth = module.iter().zip(path).position(|(a, b)| a != b)?;
    if scopes.contains_key(&path[..=depth]) {
        return Some(path[..=depth].to_vec());
    }
    let origin = scopes.get(&path[..depth])?.get(path[depth])?;
    sibling(scopes, module, &[origin, &path[depth + 1..]].concat())
}

/// Describes the shortest cycle through each module that is part of one.
pub(crate) fn cycles(imports: &Imports) -> Vec<String> {
    let mut found = BTreeMap::new();
    for route in imports.keys().filter_map(|module| cycle(imports, module)) {
        let steps = route.windows(2).map(|step| {
            let place = &imports[step[0]][step[1]];
            format!("{} imports {} ({place})", step[0], step[1])
        });
        let steps = steps.collect::<Vec<_>>().join(", ");
        found.entry(BTreeSet::from_iter(route)).or_insert(steps);
    }
    found.into_values().collect()
}

/// The shortest route from a module back to itself, if there is one.
fn cycle<'a>(imports: &'a Imports, start: &'a str) -> Option<Vec<&'a str>> {
    let mut routes = VecDeque::from([vec![start]]);
    let mut seen = BTreeSet::new();
    while let Some(route) = routes.pop_front() {
        for next in imports[*route.last()?].keys() {
            let longer = [route.as_slice(), &[next]].concat();
            if next == start {
                return Some(longer);
            }
            if seen.insert(next) {
                routes.push_back(longer);
            }
        }
    }
    None
}
