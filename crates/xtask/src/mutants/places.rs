//! Finds the possible mutations in a source file.

use std::ops::Range;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use proc_macro2::Span;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{Attribute, BinOp, Block, Expr, Pat, ReturnType, Signature, Stmt, Type};

/// A possible mutation and its location.
#[derive(Debug)]
pub(crate) struct Place {
    /// The source file, relative to the repository's root.
    pub(crate) file: PathBuf,
    pub(crate) line: usize,
    /// The byte range of the code that the mutation replaces.
    pub(crate) bytes: Range<usize>,
    pub(crate) change: Change,
    /// The trimmed text of the original line.
    pub(crate) source: String,
}

impl Place {
    /// Returns an identifier without a line number, so that it survives edits elsewhere in the file.
    pub(crate) fn key(&self) -> String {
        format!("{} | {} | {}", self.file.display(), self.source, self.change)
    }
}

#[derive(Debug)]
pub(crate) enum Change {
    /// Replaces an expression.
    Expression { from: String, to: String },
    /// Removes a statement.
    Without { statement: String },
    /// Makes a function return `value` immediately.
    Returns { function: String, value: String },
}

impl std::fmt::Display for Change {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let short = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
        match self {
            Change::Expression { from, to } => write!(f, "`{}` -> `{}`", short(from), short(to)),
            Change::Without { statement } => write!(f, "without `{}`", short(statement)),
            Change::Returns { function, value } => write!(f, "`{function}` returns at once `{value}`"),
        }
    }
}

/// Returns all possible mutations in a file, in source order.
pub(crate) fn places(file: &Path, text: &str) -> Result<Vec<Place>> {
    let syntax = syn::parse_file(text).with_context(|| format!("{} is not valid Rust", file.display()))?;
    let mut finder = Finder { file, text, found: Vec::new() };
    finder.visit_file(&syntax);
    Ok(finder.found)
}

struct Finder<'a> {
    file: &'a Path,
    text: &'a str,
    found: Vec<Place>,
}

impl Finder<'_> {
    fn text(&self, span: Span) -> &str {
        &self.text[span.byte_range()]
    }

    fn add(&mut self, bytes: Range<usize>, change: Change) {
        let line = self.text[..bytes.start].matches('\n').count();
        let source = self.text.lines().nth(line).unwrap_or_default().trim().to_owned();
        self.found.push(Place { file: self.file.to_owned(), line: line + 1, bytes, change, source });
    }

    fn replace(&mut self, span: Span, to: String) {
        let from = self.text(span).to_owned();
        self.add(span.byte_range(), Change::Expression { from, to });
    }

    /// Adds a mutation that negates `condition`. In a let chain, each operand that is not a `let` is negated
    /// separately.
    fn negate(&mut self, condition: &Expr) {
        match condition {
            Expr::Let(_) => {}
            Expr::Binary(binary) if has_let(condition) => {
                self.negate(&binary.left);
                self.negate(&binary.right);
            }
            // The operator swap already negates `==` and `!=`.
            Expr::Binary(binary) if matches!(binary.op, BinOp::Eq(_) | BinOp::Ne(_)) => {}
            _ => self.replace(condition.span(), format!("!({})", self.text(condition.span()))),
        }
    }

    fn function(&mut self, signature: &Signature, block: &Block, attributes: &[Attribute]) {
        if signature.constness.is_some() || is_for_tests(attributes) {
            return;
        }
        let start = block.brace_token.span.open().byte_range().end;
        for value in early(&signature.output) {
            self.add(start..start, Change::Returns { function: signature.ident.to_string(), value: (*value).into() });
        }
        self.visit_block(block);
    }
}

/// Returns the values to try as an immediate return for the return type `output`.
fn early(output: &ReturnType) -> &'static [&'static str] {
    let ReturnType::Type(_, output) = output else { return &["()"] };
    let Type::Path(path) = &**output else { return &[] };
    match path.path.segments.last().map(|last| last.ident.to_string()).as_deref() {
        Some("bool") => &["true", "false"],
        Some("Option") => &["None"],
        Some("Result") => &["Ok(Default::default())"],
        _ => &["Default::default()"],
    }
}

fn has_let(condition: &Expr) -> bool {
    match condition {
        Expr::Let(_) => true,
        Expr::Binary(binary) => has_let(&binary.left) || has_let(&binary.right),
        _ => false,
    }
}

fn is_for_tests(attributes: &[Attribute]) -> bool {
    attributes.iter().any(|attribute| {
        attribute.path().is_ident("test")
            || attribute.path().is_ident("cfg") && attribute.parse_args::<syn::Ident>().is_ok_and(|on| on == "test")
    })
}

/// Returns the operator that replaces `operator` in a mutant.
fn other(operator: &BinOp) -> &'static str {
    match operator {
        BinOp::Lt(_) => "<=",
        BinOp::Le(_) => "<",
        BinOp::Gt(_) => ">=",
        BinOp::Ge(_) => ">",
        BinOp::Eq(_) => "!=",
        BinOp::Ne(_) => "==",
        BinOp::And(_) => "||",
        BinOp::Or(_) => "&&",
        BinOp::Add(_) => "-",
        BinOp::Sub(_) => "+",
        BinOp::Div(_) | BinOp::Rem(_) => "*",
        BinOp::Mul(_) => "/",
        BinOp::BitAnd(_) => "|",
        BinOp::BitOr(_) | BinOp::BitXor(_) => "&",
        BinOp::Shl(_) => ">>",
        BinOp::Shr(_) => "<<",
        BinOp::SubAssign(_) => "+=",
        BinOp::BitAndAssign(_) => "|=",
        BinOp::BitOrAssign(_) | BinOp::BitXorAssign(_) => "&=",
        _ => "-=",
    }
}

impl<'ast> Visit<'ast> for Finder<'_> {
    // Skip compile-time code, where a mutant cannot be switched on at run time.
    fn visit_item_const(&mut self, _: &'ast syn::ItemConst) {}
    fn visit_item_static(&mut self, _: &'ast syn::ItemStatic) {}
    fn visit_item_enum(&mut self, _: &'ast syn::ItemEnum) {}
    fn visit_impl_item_const(&mut self, _: &'ast syn::ImplItemConst) {}
    fn visit_trait_item_const(&mut self, _: &'ast syn::TraitItemConst) {}
    fn visit_expr_const(&mut self, _: &'ast syn::ExprConst) {}
    fn visit_generic_argument(&mut self, _: &'ast syn::GenericArgument) {}
    fn visit_type(&mut self, _: &'ast Type) {}
    fn visit_attribute(&mut self, _: &'ast Attribute) {}

    fn visit_expr_repeat(&mut self, repeat: &'ast syn::ExprRepeat) {
        self.visit_expr(&repeat.expr);
    }

    fn visit_item_mod(&mut self, module: &'ast syn::ItemMod) {
        if !is_for_tests(&module.attrs) {
            visit::visit_item_mod(self, module);
        }
    }

    fn visit_item_impl(&mut self, item: &'ast syn::ItemImpl) {
        let of = item.trait_.as_ref().and_then(|(path, _)| path.segments.last());
        // Skip formatting code and tests.
        if !of.is_some_and(|of| of.ident == "Debug" || of.ident == "Display") && !is_for_tests(&item.attrs) {
            visit::visit_item_impl(self, item);
        }
    }

    fn visit_item_fn(&mut self, item: &'ast syn::ItemFn) {
        self.function(&item.sig, &item.block, &item.attrs);
    }

    fn visit_impl_item_fn(&mut self, item: &'ast syn::ImplItemFn) {
        self.function(&item.sig, &item.block, &item.attrs);
    }

    fn visit_stmt(&mut self, statement: &'ast Stmt) {
        if let Stmt::Expr(expression, Some(_)) = statement
            && matches!(expression, Expr::MethodCall(_) | Expr::Call(_) | Expr::Assign(_) | Expr::Try(_))
        {
            let text = self.text(statement.span()).to_owned();
            self.add(statement.span().byte_range(), Change::Without { statement: text });
        }
        visit::visit_stmt(self, statement);
    }

    fn visit_pat(&mut self, pattern: &'ast Pat) {
        if let Pat::Guard(guarded) = pattern {
            self.negate(&guarded.guard);
            self.visit_expr(&guarded.guard);
        }
    }

    fn visit_expr_if(&mut self, item: &'ast syn::ExprIf) {
        self.negate(&item.cond);
        visit::visit_expr_if(self, item);
    }

    fn visit_expr_while(&mut self, item: &'ast syn::ExprWhile) {
        self.negate(&item.cond);
        visit::visit_expr_while(self, item);
    }

    fn visit_expr_binary(&mut self, binary: &'ast syn::ExprBinary) {
        let (whole, operator) = (binary.span().byte_range(), binary.op.span().byte_range());
        if !(binary.left.span().byte_range().is_empty() || has_let(&binary.left) || has_let(&binary.right)) {
            let (left, right) = (&self.text[whole.start..operator.start], &self.text[operator.end..whole.end]);
            let to = format!("{left}{}{right}", other(&binary.op));
            self.replace(binary.span(), to);
        }
        visit::visit_expr_binary(self, binary);
    }

    fn visit_expr_lit(&mut self, literal: &'ast syn::ExprLit) {
        let text = self.text(literal.span());
        let to = match &literal.lit {
            syn::Lit::Int(_) => format!("{text} + 1"),
            syn::Lit::Float(_) => format!("{text} + 1.0"),
            syn::Lit::Bool(value) => (!value.value).to_string(),
            _ => return,
        };
        self.replace(literal.span(), to);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(text: &str) -> Vec<String> {
        let found = places(Path::new("a.rs"), text).unwrap();
        found.iter().map(|place| format!("{}: {}", place.line, place.change)).collect()
    }

    #[test]
    fn every_kind_of_mutation_site_is_found() {
        let text = "fn f(a: u8) -> bool {\n    g(a);\n    if a < 7 && let Some(b) = h(a) { return b; }\n    a == 3\n}";
        assert_eq!(
            found(text),
            [
                "1: `f` returns at once `true`",
                "1: `f` returns at once `false`",
                "2: without `g(a);`",
                "3: `a < 7` -> `!(a < 7)`",
                "3: `a < 7` -> `a <= 7`",
                "3: `7` -> `7 + 1`",
                "4: `a == 3` -> `a != 3`",
                "4: `3` -> `3 + 1`",
            ]
        );
    }

    #[test]
    fn mutation_skips_unswitchable_and_unobservable_code() {
        let text = "const A: u8 = 1 + 1;\nconst fn b() -> u8 { 3 }\n#[cfg(test)]\nmod tests { fn c() { d(); } }
            impl Debug for E { fn fmt(&self) { f(1); } }\nfn g() -> &str { let _: [u8; 4]; match h { 1 | 2..=3 => i } }";
        assert_eq!(found(text), [""; 0]);
    }
}
