//! Pure: `Screen`, which draws the display of `noex top` and handles key presses.

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout};
use ratatui::style::{Style, Stylize};
use ratatui::termion::event::Key;
use ratatui::text::{Line, Span, Text};
use ratatui::widgets::{List, ListState};

use crate::client::FetchError;
use crate::format;
use crate::listing::{Link, Listing, ORDERS};
use crate::moment::{Level, Lookup, Moment};

const PROBLEMS_MAX: usize = 5;
const PAGE_ROWS: usize = 10;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Page {
    #[default]
    Nodes,
    Processes,
    Tree,
}

/// Selects the data that is fetched from the node for the current screen.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Query {
    pub(crate) page: Page,
    /// If set, only the processes and supervision trees of the node with this id are shown.
    pub(crate) node: Option<String>,
    /// If set, the details of the process with this pid are shown instead of `page`.
    pub(crate) pid: Option<String>,
}

pub(crate) type Answer = Result<(Moment, Option<Lookup>), FetchError>;

#[derive(Debug)]
pub(crate) struct Screen {
    pub(crate) query: Query,
    moment: Moment,
    lookup: Option<Lookup>,
    error: Option<FetchError>,
    /// The sort order of the process list, as an index into [`ORDERS`].
    order: usize,
    cursor: ListState,
}

impl Screen {
    pub(crate) fn new(moment: Moment) -> Self {
        Self {
            query: Query::default(),
            moment,
            lookup: None,
            error: None,
            order: 0,
            cursor: ListState::default(),
        }
    }

    pub(crate) fn handle_key(&mut self, key: Key) {
        let before = self.query.clone();
        let row = self.row();

        match key {
            Key::Char('1') => self.query = Query::default(),
            Key::Char('2') => self.open(Page::Processes),
            Key::Char('3') => self.open(Page::Tree),
            Key::Char('s') => self.order = (self.order + 1) % ORDERS.len(),
            Key::Down | Key::Char('j') => self.cursor.select(Some(row + 1)),
            Key::Up | Key::Char('k') => self.cursor.select(Some(row.saturating_sub(1))),
            Key::PageDown => self.cursor.select(Some(row + PAGE_ROWS)),
            Key::PageUp => self.cursor.select(Some(row.saturating_sub(PAGE_ROWS))),
            Key::Char('\n') => match self.link() {
                Some(Link::Node(id)) => {
                    self.query.page = Page::Processes;
                    self.query.node = Some(id);
                }
                Some(Link::Process(pid)) => self.query.pid = Some(pid),
                None => {}
            },
            Key::Esc if self.query.pid.is_some() => self.query.pid = None,
            Key::Esc => self.query = Query::default(),
            _ => {}
        }

        if self.query != before {
            self.cursor = ListState::default();
            self.lookup = None;
        }
    }

    /// Applies the result of a fetch. If the fetch failed, the previous data stays on the screen.
    pub(crate) fn handle_answer(&mut self, answer: Answer) {
        let link = self.link();
        match answer {
            Ok((moment, lookup)) => {
                self.moment = moment;
                self.lookup = lookup;
                self.error = None;
            }
            Err(error) => self.error = Some(error),
        }
        // Keep the same node or process selected when the rows are reordered, unless the cursor is
        // on the first row.
        if self.row() > 0
            && link.is_some()
            && link != self.link()
            && let Some(row) = self.listing().rows.iter().position(|row| row.link == link)
        {
            self.cursor.select(Some(row));
        }
    }

    pub(crate) fn draw(&mut self, frame: &mut Frame<'_>) {
        let listing = self.listing();
        let mut lines = listing.lines();
        let mut header = vec![
            self.tabs(),
            format::summary(&self.moment).into(),
            Line::default(),
        ];
        header.extend(self.problems());
        header.extend([
            Line::default(),
            lines.next().unwrap_or_default().bold().into(),
        ]);
        let heights = [
            Constraint::Length(header.len() as u16),
            Constraint::Fill(1),
            Constraint::Length(1),
        ];
        let [top, middle, bottom] = Layout::vertical(heights).areas(frame.area());
        frame.render_widget(Text::from(header), top);

        let rows = lines
            .zip(&listing.rows)
            .map(|(line, row)| Line::styled(line, style(row.level)));
        let list = List::new(rows).highlight_style(Style::new().reversed());
        self.cursor.select(Some(self.row()));
        frame.render_stateful_widget(list, middle, &mut self.cursor);

        let sort = match (self.query.page, &self.query.pid) {
            (Page::Processes, None) => format!("s sort: {} · ", ORDERS[self.order].name),
            _ => String::new(),
        };
        frame.render_widget(
            format!("↑↓ move · Enter open · Esc back · {sort}q quit").dim(),
            bottom,
        );
    }

    fn open(&mut self, page: Page) {
        self.query.page = page;
        self.query.pid = None;
    }

    fn tabs(&self) -> Line<'static> {
        let mut spans = vec!["noex  ".bold()];
        for (page, title) in [
            (Page::Nodes, " 1 Nodes "),
            (Page::Processes, " 2 Processes "),
            (Page::Tree, " 3 Tree "),
        ] {
            spans.push(if page == self.query.page {
                title.reversed()
            } else {
                Span::raw(title)
            });
        }
        spans.push(match &self.query.node {
            Some(node) => format!("  only {node}").bold(),
            None => format!("  through {}", self.moment.served_by).dim(),
        });
        spans.into()
    }

    fn problems(&self) -> Vec<Line<'static>> {
        let problems = &self.moment.problems;
        if let Some(error) = &self.error {
            return vec![format!("■ Showing old data: {error}").red().into()];
        }
        if problems.is_empty() {
            return vec!["✓ Everything is running".green().into()];
        }
        let mut lines = Vec::new();
        for problem in problems.iter().take(PROBLEMS_MAX) {
            lines.push(Line::styled(
                format::problem(problem),
                style(Some(problem.level)),
            ));
        }
        let more = problems
            .len()
            .saturating_sub(PROBLEMS_MAX)
            .saturating_add(self.moment.more_problems);
        if more > 0 {
            lines.push(format!("  and {more} more; see `noex status`").into());
        }
        lines
    }

    fn listing(&self) -> Listing {
        if self.query.pid.is_some() {
            return self
                .lookup
                .as_ref()
                .map(Listing::process)
                .unwrap_or_default();
        }
        let node = self.query.node.as_deref();
        match self.query.page {
            Page::Nodes => Listing::nodes(&self.moment),
            Page::Processes => Listing::processes(&self.moment, node, ORDERS[self.order]),
            Page::Tree => Listing::tree(&self.moment, node),
        }
    }

    fn row(&self) -> usize {
        self.cursor.selected().unwrap_or(0)
    }

    fn link(&self) -> Option<Link> {
        self.listing().rows.get(self.row())?.link.clone()
    }
}

const fn style(level: Option<Level>) -> Style {
    match level {
        Some(Level::Failure) => Style::new().red(),
        Some(Level::Warning) => Style::new().yellow(),
        None => Style::new(),
    }
}
