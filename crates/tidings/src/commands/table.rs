//! Formats tables as text.

use super::text::{cut, cut_address, visible, width, wrapped};

const GAP: &str = "  ";
/// Minimum width to which a column is truncated, even if the lines then overflow.
const NARROWEST: usize = 8;
/// The same for a column that is wrapped.
const NARROWEST_PROSE: usize = 20;

/// A table with a heading above each column.
#[derive(Clone, Debug)]
pub(crate) struct Table {
    columns: Vec<Column>,
    rows: Vec<Vec<String>>,
}

#[derive(Clone, Debug)]
pub(crate) struct Column {
    head: String,
    kind: Kind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// Left-aligned, and truncated on a narrow terminal.
    Text,
    /// Like `Text`, but truncation keeps the port.
    Address,
    /// Left-aligned, and wrapped on a narrow terminal.
    Prose,
    /// Right-aligned, and never truncated.
    Number,
}

/// Returns a left-aligned text column.
pub(crate) fn text(head: &str) -> Column {
    Column { head: visible(head), kind: Kind::Text }
}

/// Returns a column for reasons, which would mislead if they were truncated.
pub(crate) fn prose(head: &str) -> Column {
    Column { head: visible(head), kind: Kind::Prose }
}

/// Returns a column for `host:port` addresses.
pub(crate) fn address(head: &str) -> Column {
    Column { head: visible(head), kind: Kind::Address }
}

/// Returns a right-aligned number column.
pub(crate) fn number(head: &str) -> Column {
    Column { head: visible(head), kind: Kind::Number }
}

impl Column {
    fn narrowest(&self) -> usize {
        match self.kind {
            Kind::Text | Kind::Address => NARROWEST.max(width(&self.head)),
            Kind::Prose => NARROWEST_PROSE,
            Kind::Number => usize::MAX,
        }
    }
}

impl Table {
    pub(crate) fn new(columns: impl Into<Vec<Column>>) -> Table {
        let columns = columns.into();
        let heads = columns.iter().map(|column| column.head.clone()).collect();
        Table { columns, rows: vec![heads] }
    }

    /// Adds a row with one cell per column. Invisible and control characters are escaped.
    pub(crate) fn row<'a>(&mut self, cells: impl IntoIterator<Item = &'a str>) {
        let cells: Vec<String> = cells.into_iter().map(visible).collect();
        debug_assert_eq!(cells.len(), self.columns.len());
        self.rows.push(cells);
    }

    /// Renders the table, truncating or wrapping cells to fit a width of `columns` if given.
    pub(crate) fn lines(&self, columns: Option<usize>) -> impl Iterator<Item = String> {
        let widths = self.widths(columns.unwrap_or(usize::MAX));
        self.rows.iter().flat_map(move |row| self.lines_of(row, &widths))
    }

    fn widths(&self, most: usize) -> Vec<usize> {
        let widest = |at: usize| self.rows.iter().map(|row| width(&row[at])).max().unwrap_or(0);
        let mut widths: Vec<usize> = (0..self.columns.len()).map(widest).collect();
        let gaps = GAP.len() * self.columns.len().saturating_sub(1);
        let mut over = (widths.iter().sum::<usize>() + gaps).saturating_sub(most);
        // Shrink the widest column first, so that short cells stay intact.
        while over > 0 {
            let can_be_cut = |&at: &usize| widths[at] > self.columns[at].narrowest();
            let Some(widest) = (0..widths.len()).filter(can_be_cut).max_by_key(|&at| widths[at]) else { break };
            widths[widest] -= 1;
            over -= 1;
        }
        widths
    }

    fn lines_of(&self, row: &[String], widths: &[usize]) -> Vec<String> {
        let cells = row.iter().zip(&self.columns).zip(widths).map(|((cell, column), &columns)| match column.kind {
            Kind::Prose => wrapped(cell, columns),
            Kind::Address => vec![cut_address(cell, columns)],
            Kind::Text | Kind::Number => vec![cut(cell, columns)],
        });
        let cells = Vec::from_iter(cells);

        let line = |number: usize| {
            let parts = cells.iter().zip(&self.columns).zip(widths).map(|((cell, column), columns)| {
                let part = cell.get(number).map_or("", String::as_str);
                let room = " ".repeat(columns.saturating_sub(width(part)));
                if column.kind == Kind::Number { room + part } else { format!("{part}{room}") }
            });
            Vec::from_iter(parts).join(GAP).trim_end().to_owned()
        };
        (0..cells.iter().map(Vec::len).max().unwrap_or(0)).map(line).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table() -> Table {
        let mut table = Table::new([text("NODE"), text("VALUE"), number("VERSION")]);
        table.row(["one", "short", "7"]);
        table.row(["名前", "a longer value than others", "1234567890"]);
        table.row(["x\u{1b}[2J", "", "-"]);
        table
    }

    fn lines(columns: Option<usize>) -> Vec<String> {
        table().lines(columns).collect()
    }

    #[test]
    fn columns_are_aligned_by_display_width() {
        assert_eq!(
            lines(None),
            [
                "NODE        VALUE                          VERSION",
                "one         short                                7",
                "名前        a longer value than others  1234567890",
                "x\\u{1b}[2J  \"\"                                   -",
            ]
        );
    }

    #[test]
    fn narrow_table_truncates_the_widest_column() {
        let whole = lines(None);
        assert_eq!(lines(Some(50)), whole);
        let narrow = lines(Some(40));
        assert_eq!(narrow[2], "名前        a longer value …  1234567890");
        assert!(narrow.iter().all(|line| width(line) <= 40), "{narrow:#?}");
        // Numbers are never truncated and text has a minimum width, so the line overflows.
        assert_eq!(lines(Some(5))[2], "名前      a longe…  1234567890");
    }

    #[test]
    fn truncated_address_keeps_its_port() {
        let mut table = Table::new([text("A"), address("B")]);
        table.row(["x", "a-long-name.example:7000"]);
        assert_eq!(table.lines(Some(16)).nth(1).unwrap(), "x  a-long-…:7000");
    }

    #[test]
    fn reason_is_wrapped_within_its_column() {
        let mut table = Table::new([text("A"), prose("WHY"), number("N")]);
        table.row(["x", "check service.orders fails: connection refused", "1"]);
        let expected = ["x  check service.orders       1", "   fails: connection refused"];
        assert_eq!(table.lines(Some(31)).skip(1).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn empty_table_still_prints_its_header() {
        assert_eq!(Table::new([text("A"), number("B")]).lines(Some(80)).collect::<Vec<_>>(), ["A  B"]);
    }
}
