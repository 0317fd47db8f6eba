//! Refuses a large settings file before parsing it could exhaust the memory.
//!
//! The parser reads to the end whatever errors it meets, and needs up to several hundred bytes for each byte of text. So
//! a large file is first parsed in pieces, each of which is valid if the whole is.

use std::hint::black_box;
use std::ops::Range;
use std::path::Path;

use toml::{Table, Value};
use toml_parser::Source;
use toml_parser::lexer::TokenKind;

use super::{named, offset, parse, syntax_error};
use crate::agent::config::error::ConfigError;
use crate::agent::config::key_values::flatten;

/// A piece ends with the first statement after this many tokens. A shorter file needs no check.
const PIECE_TOKENS: usize = 1 << 14;

/// About how many bytes the parser needs for each byte of text, token, value and table.
const PER_BYTE: usize = 10;
const PER_TOKEN: usize = 72;
const PER_VALUE: usize = 400;
const PER_TABLE: usize = 1_800;

/// Returns the first error of a piece, or an error if this process cannot get the memory to parse `text` whole.
pub(super) fn check(path: &Path, text: &str) -> Result<(), ConfigError> {
    let mut file = File { path, text, needed: PER_BYTE * text.len() };
    let mut piece = Piece::default();
    let mut statement = Statement::default();
    let mut header = 0..0;

    for token in Source::new(text).lex() {
        let (kind, span) = (token.kind(), token.span().start()..token.span().end());
        piece.tokens += 1;
        statement.add(kind, &span, &mut header);

        if statement.tokens == PIECE_TOKENS / 2 {
            statement.middle = span.start;
        } else if statement.tokens == PIECE_TOKENS {
            file.check_beginning(&piece, span.end, statement.middle)?;
        }
        if let Some(offset) = statement.odd_item.filter(|_| statement.tokens >= PIECE_TOKENS) {
            return Err(syntax_error(path, text, offset, "a list in the settings can hold only quoted texts"));
        }

        if kind == TokenKind::Eof || (kind == TokenKind::Newline && statement.depth == 0) {
            let is_whole_file = kind == TokenKind::Eof && piece.start == 0 && piece.tokens < PIECE_TOKENS;
            if statement.tokens >= PIECE_TOKENS {
                // Even this one statement may be too much to parse.
                file.reserve(PER_TOKEN * piece.tokens + statement.bytes)?;
            } else if piece.tokens >= PIECE_TOKENS || (kind == TokenKind::Eof && !is_whole_file) {
                file.check_piece(&piece, span.end)?;
            }
            if piece.tokens >= PIECE_TOKENS {
                piece = Piece { header: header.clone(), start: span.end, tokens: 0 };
            }
            statement = Statement::default();
        } else if statement.tokens.is_multiple_of(PIECE_TOKENS) {
            file.check_memory(PER_TOKEN * piece.tokens + statement.bytes)?;
        }
    }
    Ok(())
}

/// Some consecutive statements.
#[derive(Default)]
struct Piece {
    /// Where the last `[header]` before them is.
    header: Range<usize>,
    start: usize,
    tokens: usize,
}

/// A header or a key with its value, as far as it has been read. A value may span lines.
#[derive(Default)]
struct Statement {
    tokens: usize,
    /// The first token that is not blank, and where it is.
    first: Option<(TokenKind, usize)>,
    /// The number of open brackets.
    depth: usize,
    is_in_list: bool,
    /// Where a list first has an item that is not a text.
    odd_item: Option<usize>,
    /// The most memory that its values and tables can need.
    bytes: usize,
    /// A position well before the point at which a long statement is cut off.
    middle: usize,
}

impl Statement {
    /// Adds a token, and updates `header` if that completes one.
    fn add(&mut self, kind: TokenKind, span: &Range<usize>, header: &mut Range<usize>) {
        self.tokens = self.tokens.saturating_add(1);
        if kind != TokenKind::Whitespace {
            self.first.get_or_insert((kind, span.start));
        }

        let is_header = matches!(self.first, Some((TokenKind::LeftSquareBracket, _)));
        match kind {
            TokenKind::Atom | TokenKind::LeftSquareBracket | TokenKind::LeftCurlyBracket if self.is_in_list => {
                self.odd_item.get_or_insert(span.start);
            }
            TokenKind::LeftSquareBracket => self.is_in_list = !is_header,
            TokenKind::RightSquareBracket => self.is_in_list = false,
            _ => {}
        }
        match kind {
            TokenKind::LeftSquareBracket | TokenKind::LeftCurlyBracket => self.depth += 1,
            TokenKind::RightSquareBracket | TokenKind::RightCurlyBracket => self.depth = self.depth.saturating_sub(1),
            _ => {}
        }
        self.bytes = self.bytes.saturating_add(match kind {
            TokenKind::LeftCurlyBracket | TokenKind::Dot => PER_TABLE,
            TokenKind::LeftSquareBracket | TokenKind::Comma => PER_VALUE,
            _ => 0,
        });

        if let (TokenKind::RightSquareBracket, Some((TokenKind::LeftSquareBracket, start))) = (kind, self.first) {
            *header = start..span.end;
        }
    }
}

struct File<'a> {
    path: &'a Path,
    text: &'a str,
    /// The memory that parsing it needs, as far as it has been checked.
    needed: usize,
}

impl File<'_> {
    /// Checks the syntax and the names of a piece that ends at `end`.
    fn check_piece(&mut self, piece: &Piece, end: usize) -> Result<(), ConfigError> {
        let table = self.parse(piece, end).map_err(|(_, error)| error)?;
        self.reserve(PER_TOKEN * piece.tokens + bytes_of(&table))?;

        for (name, value) in named(self.path, table)? {
            if let ("key_values", Value::Table(pairs)) = (name.setting.name, &value) {
                flatten(self.path, pairs)?;
            }
        }
        Ok(())
    }

    /// Checks a piece that is cut off at `end`, within a statement. Errors after `middle` may be due to the cut.
    fn check_beginning(&self, piece: &Piece, end: usize, middle: usize) -> Result<(), ConfigError> {
        match self.parse(piece, end) {
            Err((offset, error)) if offset < middle => Err(error),
            _ => Ok(()),
        }
    }

    /// Parses a piece below its header. An error comes with its offset in the file.
    fn parse(&self, piece: &Piece, end: usize) -> Result<Table, (usize, ConfigError)> {
        let header = &self.text[piece.header.clone()];
        let separator = if header.is_empty() { "" } else { "\n" };
        parse(&[header, separator, &self.text[piece.start..end]].concat()).map_err(|error| {
            let offset = piece.start + offset(&error).saturating_sub(header.len() + separator.len());
            (offset, syntax_error(self.path, self.text, offset, error.message()))
        })
    }

    fn reserve(&mut self, bytes: usize) -> Result<(), ConfigError> {
        self.check_memory(bytes)?;
        self.needed = self.needed.saturating_add(bytes);
        Ok(())
    }

    /// Asks for the memory without touching it, because a failed allocation in the parser would abort the process.
    fn check_memory(&self, more: usize) -> Result<(), ConfigError> {
        let needed = self.needed.saturating_add(more);
        black_box(&mut Vec::<u8>::new()).try_reserve_exact(needed).map_err(|_| ConfigError::Value {
            subject: self.path.display().to_string(),
            value: "too large".to_owned(),
            advice: format!(
                "parsing it takes over {} MiB, which this process cannot get; check that this is the right file, or raise \
                 the limit on memory",
                needed >> 20
            ),
        })
    }
}

/// Estimates the memory that a table needs while it is parsed.
fn bytes_of(table: &Table) -> usize {
    fn of_value(value: &Value) -> usize {
        match value {
            Value::Table(table) => bytes_of(table),
            Value::Array(items) => PER_VALUE + items.iter().map(of_value).sum::<usize>(),
            _ => PER_VALUE,
        }
    }
    PER_TABLE + table.values().map(of_value).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(text: &str) -> Result<(), String> {
        check(Path::new("f"), text).map_err(|error| error.to_string())
    }

    fn lines(line: impl Fn(usize) -> String) -> String {
        (0..PIECE_TOKENS).map(line).collect()
    }

    #[test]
    fn valid_file_passes_wherever_its_pieces_end() {
        let pairs = lines(|number| format!("a.k{number} = '''\n[x\n''' # ]\r\n"));
        let inline = lines(|number| format!("k{number} = 1.5,\n"));
        let seeds = lines(|number| format!("'host-{number}', # [\n"));
        for blanks in 0..4 {
            let blanks = "\n".repeat(blanks);
            for text in [
                format!(
                    "{blanks}name = 'a'\n [ key_values ] # [\n{pairs}[key_values.b]\n{pairs}[limits]\nmax_nodes = 9"
                ),
                format!("{blanks}key_values = {{{blanks}{inline}}}\nname = 'a'"),
                format!("{blanks}seeds = [{blanks}{seeds}]"),
            ] {
                assert!(parse(&text).is_ok());
                assert_eq!(checked(&text), Ok(()));
            }
        }
    }

    #[test]
    fn error_in_a_late_piece_names_its_line_in_the_file() {
        let valid = format!("[key_values]\n{}", lines(|number| format!("k{number} = 1\n")));
        let line = format!("line {}, column", PIECE_TOKENS + 2);
        for (rest, words) in [
            ("1,2,3,4\n".to_owned(), &*line),
            (format!("x = [1 2 {}", "3,".repeat(PIECE_TOKENS)), &line),
            ("[".repeat(2 * PIECE_TOKENS), &line),
            ("x = [1]".to_owned(), "cannot be a list"),
            ("[[rows]]".to_owned(), "unknown setting rows"),
        ] {
            let error = checked(&format!("{valid}{rest}")).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
    }
}
