//! The index of header blooms, with which `eth_getLogs` skips blocks (ADR 47).
//!
//! ```text
//! stored headers -> follow -> the open section, in memory -> full sections, in the store -> Candidates
//! ```
//!
//! A section is used only while its last block is canonical. Every block outside such a section is a candidate,
//! so a missing or outdated index changes the speed of a query, but not its result.

pub(super) mod follow;
pub(super) mod section;

use std::collections::btree_map::Entry;
use std::sync::Arc;

use alloy_primitives::Bloom;

use self::section::{ANY_LOG, ROW_BYTES, Row, Rows, SECTION_BLOCKS, Section, Summary, set_bits};
use super::Api;
use super::error::RpcError;
use super::log_query::LogQuery;

/// The section that contains the head, as far as it is indexed.
pub(super) type OpenSection = tokio::sync::watch::Sender<Arc<Section>>;

/// The rows in which a block with a given address or topic is set.
type Term = Vec<u16>;

/// The blocks that may have logs for one query.
pub(super) struct Candidates<'a> {
    api: &'a Api,
    /// A candidate matches at least one term of each condition.
    conditions: Vec<Vec<Term>>,
    /// The candidates in the current section.
    row: Row,
    /// The number of the current section.
    section: Option<u64>,
}

impl<'a> Candidates<'a> {
    pub(super) fn new(api: &'a Api, query: &LogQuery) -> Self {
        let mut conditions = query.conditions(|value| {
            let mut bloom = Bloom::ZERO;
            bloom.m3_2048(value);
            set_bits(&bloom).collect()
        });
        if conditions.is_empty() {
            conditions.push(vec![vec![ANY_LOG]]);
        }
        Self { api, conditions, row: [0; ROW_BYTES], section: None }
    }

    /// Returns the first candidate from `block` on, or the start of the next section if that is earlier.
    pub(super) fn seek(&mut self, block: u64) -> Result<u64, RpcError> {
        let (number, offset) = (block / SECTION_BLOCKS, block % SECTION_BLOCKS);
        if self.section != Some(number) {
            self.row = self.search(number)?;
            self.section = Some(number);
        }
        Ok(number * SECTION_BLOCKS + section::next_set(&self.row, offset))
    }

    /// Returns the candidates in a section.
    fn search(&self, number: u64) -> Result<Row, RpcError> {
        let (backend, open) = (self.api.backend.as_ref(), Arc::clone(&self.api.open_section.borrow()));
        if open.summary.number == number && self.api.is_canonical(&open.summary.last_hash)? {
            let mut found = self.combine(&open.summary, |bit| Ok(open.rows.get(&bit).copied()))?;
            (open.blocks..SECTION_BLOCKS).for_each(|offset| section::set(&mut found, offset));
            return Ok(found);
        }
        let Some(summary) = self.api.canonical_section(number)? else { return Ok([u8::MAX; ROW_BYTES]) };
        // Terms can share rows, so a query with many terms reads each row once.
        let mut rows = Rows::new();
        self.combine(&summary, |bit| {
            Ok(match rows.entry(bit) {
                Entry::Occupied(row) => Some(*row.get()),
                Entry::Vacant(entry) => summary.row(backend, bit)?.map(|row| *entry.insert(row)),
            })
        })
    }

    /// Evaluates the conditions on the rows of a section. A row that has been deleted excludes no block.
    fn combine(
        &self,
        summary: &Summary,
        mut read: impl FnMut(u16) -> Result<Option<Row>, RpcError>,
    ) -> Result<Row, RpcError> {
        let occurs = |term: &Term| term.iter().all(|bit| summary.has_row(*bit));
        if !self.conditions.iter().all(|terms| terms.iter().any(occurs)) {
            return Ok([0; ROW_BYTES]);
        }
        let mut found = [u8::MAX; ROW_BYTES];
        for terms in &self.conditions {
            let before = std::mem::replace(&mut found, [0; ROW_BYTES]);
            for term in terms.iter().filter(|term| occurs(term)) {
                let mut blocks = before;
                for bit in term {
                    if blocks != [0; ROW_BYTES]
                        && let Some(row) = read(*bit)?
                    {
                        blocks.iter_mut().zip(&row).for_each(|(byte, other)| *byte &= other);
                    }
                }
                found.iter_mut().zip(&blocks).for_each(|(byte, other)| *byte |= other);
            }
        }
        Ok(found)
    }
}

impl Api {
    /// Returns the summary of a stored section, unless it describes blocks that the node no longer has.
    fn canonical_section(&self, number: u64) -> Result<Option<Summary>, RpcError> {
        match Summary::read(self.backend.as_ref(), number)? {
            Some(summary) if self.is_canonical(&summary.last_hash)? => Ok(Some(summary)),
            _ => Ok(None),
        }
    }
}
