//! What a server has answered to one query.

use postgres_protocol::message::backend::{ErrorFields, Message};
use std::io;
use tokio_postgres::fallible_iterator::FallibleIterator;

/// A part of the warning about a cancelled wait for a replica, in each language of PostgreSQL 15. A proxy may pass on
/// the text without the routine, and the SQLSTATE is that of any warning.
const CANCELLED_WAIT: [&str; 12] = [
    "wait for synchronous replication",
    "auf synchrone Replikation",
    "replicación sincrónica",
    "réplication synchrone",
    "replica sincrona",
    "同期レプリケーションの待",
    "სინქრონული რეპლიკაციის მოლოდინის",
    "동기식 복제 작업",
    "ожидания синхронной репликации",
    "på synkron replikering",
    "очікування синхронної реплікації",
    "等待同步复制",
];

/// The messages between a query and `ReadyForQuery`.
#[derive(Default)]
pub(super) struct QueryAnswer {
    /// The columns of all rows. A null is the text `NULL`, which no client writes.
    pub(super) columns: Vec<String>,
    rows: usize,
    has_description: bool,
    /// What the last statement did, such as `UPDATE 1`.
    pub(super) tag: String,
    pub(super) notices: Vec<Report>,
    pub(super) error: Option<Report>,
}

impl QueryAnswer {
    /// Adds a message of the server. The columns of all rows go into a single list, as text.
    pub(super) fn add(&mut self, message: Message) -> io::Result<()> {
        match message {
            Message::RowDescription(_) => self.has_description = true,
            Message::DataRow(row) => {
                self.rows += 1;
                for range in row.ranges().iterator() {
                    let bytes = range?.map_or(&b"NULL"[..], |range| &row.buffer()[range]);
                    self.columns.push(String::from_utf8_lossy(bytes).into_owned());
                }
            }
            Message::CommandComplete(done) => self.tag = done.tag()?.to_owned(),
            Message::NoticeResponse(notice) => self.notices.push(Report::parse(notice.fields())?),
            Message::ErrorResponse(error) => self.error = Some(Report::parse(error.fields())?),
            Message::ParameterStatus(_) | Message::NotificationResponse(_) => {}
            _ => return Err(io::Error::other("the server sent an unexpected message")),
        }
        Ok(())
    }

    /// Describes the answer for the proof of a failure.
    pub(super) fn describe(&self) -> String {
        let reports = self.error.iter().chain(&self.notices);
        let mut parts: Vec<String> =
            reports.map(|report| format!("{}: {}", report.state, report.message)).collect();
        parts.extend([self.tag.clone(), self.columns.join(" | ")]);
        parts.retain(|part| !part.is_empty());
        parts.join("; ")
    }

    /// Returns how many rows the tag says were returned or changed.
    pub(super) fn count(&self) -> Option<usize> {
        self.tag.rsplit(' ').next()?.parse().ok()
    }

    /// Returns whether the answer is a table with all the rows that its tag counts.
    pub(super) fn is_whole_table(&self) -> bool {
        match self.count() {
            Some(count) => count <= self.rows,
            None => self.has_description && !self.tag.is_empty(),
        }
    }
}

/// An error, a warning or a notice.
#[derive(Default)]
pub(super) struct Report {
    /// The SQLSTATE.
    pub(super) state: String,
    pub(super) message: String,
    /// The function of the server that reports it. Unlike the message, it is never translated.
    routine: String,
}

impl Report {
    /// Reads the SQLSTATE, the message and the name of the reporting routine from an error or a notice.
    fn parse(mut fields: ErrorFields<'_>) -> io::Result<Self> {
        let mut report = Self::default();
        while let Some(field) = fields.next()? {
            let text = String::from_utf8_lossy(field.value_bytes()).into_owned();
            match field.type_() {
                b'C' => report.state = text,
                b'M' => report.message = text,
                b'R' => report.routine = text,
                _ => {}
            }
        }
        Ok(report)
    }

    /// Returns whether this warning takes back the tag `COMMIT`: the server stopped waiting for a synchronous replica,
    /// is shutting down, or had no open transaction.
    pub(super) fn doubts_commit(&self) -> bool {
        self.routine == "SyncRepWaitForLSN"
            || CANCELLED_WAIT.iter().any(|part| self.message.contains(part))
            || ["57P01", "25P01"].contains(&self.state.as_str())
    }
}
