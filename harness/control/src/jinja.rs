//! The limits of users' templates and expressions, in system files, playbooks and inventories.

use minijinja::value::{Kwargs, StringInput, Value};
use minijinja::{Environment, Error, ErrorKind, filters};

/// The maximum number of instructions per template or expression.
const FUEL: u64 = 100_000;
/// The compiler recurses once for each operator of a chain.
const OPERATORS_MAX: usize = 1_000;
const INDENT_MAX: usize = 1_000;

/// An environment that escapes nothing, and in which every evaluation ends soon.
pub fn environment() -> Environment<'static> {
    let mut environment = Environment::new();
    environment.set_fuel(Some(FUEL));
    environment.set_auto_escape_callback(|_| minijinja::AutoEscape::None);
    environment.add_filter("indent", indent);
    environment
}

fn indent(
    text: StringInput<'_>,
    width: Option<usize>,
    first: Option<bool>,
    blank: Option<bool>,
    named: Kwargs,
) -> Result<Value, Error> {
    if width.or(named.peek("width")?) > Some(INDENT_MAX) {
        let why = format!("`indent` takes a width of at most {INDENT_MAX}");
        return Err(Error::new(ErrorKind::InvalidOperation, why));
    }
    filters::indent(text, width, first, blank, named)
}

/// Call this before compiling an expression.
pub fn check_expression(source: &str) -> Result<(), Error> {
    let words = source.split(|it: char| !it.is_alphanumeric() && it != '_');
    let words = words.filter(|it| matches!(*it, "not" | "or" | "and" | "if" | "is"));
    let signs = source.matches(['+', '-', '*', '/', '%', '|', '~', '.', '[', '(']);
    check_chain(words.count() + signs.count())
}

/// Call this before compiling a template.
pub fn check_template(source: &str) -> Result<(), Error> {
    for (opening, closing) in [("{{", "}}"), ("{%", "%}")] {
        for tag in source.split(opening).skip(1) {
            check_expression(tag.split_once(closing).map_or(tag, |it| it.0))?;
        }
    }
    check_chain(source.matches("elif").count())
}

fn check_chain(operators: usize) -> Result<(), Error> {
    if operators > OPERATORS_MAX {
        let why = format!("an expression has more than {OPERATORS_MAX} operators");
        return Err(Error::new(ErrorKind::SyntaxError, why));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn render(source: &str) -> Result<String, Error> {
        check_template(source)?;
        environment().render_str(source, ())
    }

    #[test]
    fn the_longest_chains_work_and_longer_ones_are_refused() {
        for (before, after) in [("", "+1"), ("not ", ""), ("", " or 1"), ("", "|int")] {
            let chain = |n| format!("{{{{ {}1{} }}}}", before.repeat(n), after.repeat(n));
            render(&chain(100)).unwrap();
            // The parser may refuse this one, but it must not run out of stack.
            let _ = render(&chain(OPERATORS_MAX));
            let why = render(&chain(50_000)).unwrap_err().to_string();
            assert!(why.contains("more than 1000 operators"), "{why}");
        }
    }

    #[test]
    fn text_outside_of_tags_is_not_counted() {
        let paths = "/a/b-c.d\n".repeat(5_000);
        assert!(render(&format!("{paths}{{{{ 1 }}}}{paths}")).is_ok());
    }

    #[test]
    fn indentation_is_limited() {
        assert_eq!(render("{{ 'a\nb' | indent(width=2) }}").unwrap(), "a\n  b");
        for width in ["9999999999", "width=9999999999"] {
            let why = render(&format!("{{{{ 'a' | indent({width}) }}}}")).unwrap_err();
            assert!(why.to_string().contains("at most 1000"), "{why}");
        }
    }
}
