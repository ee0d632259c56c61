//! Collects the signatures of any signer in the machine's audit log, where the checks read them.

use baton_actors::signing::signer::audit::{Audit, AuditIo, Event, Line, MemoryAudit};
use baton_messages::signer::{SignAgain, SignHeader};
use baton_messages::types::Timestamp;
use baton_wiring::wiring::Wiring;

use crate::power::Power;
use crate::tap::tap;

/// Attaches an observer to the node's signer. For the built-in signer, the observer copies the audit lines.
/// For a signer that the test has replaced, it reads the replies.
pub(super) fn observe(wiring: &mut Wiring, audit: &MemoryAudit, power: &Power) {
    if let Some(mut parts) = wiring.parts.signer.take() {
        parts.audit = Box::new(Tee { inner: parts.audit, log: Log::new(audit) });
        wiring.parts.signer = Some(parts);
    }
    let Some(ports) = &mut wiring.signer else { return };
    // A replaced signer keeps running when the simulated power fails. Drop its replies here once the power is
    // off.
    let record = |audit: &MemoryAudit, power: &Power| {
        let (audit, power) = (audit.clone(), power.clone());
        move |is_signed: bool, event: Event| {
            if is_signed && !power.is_off() {
                add_if_missing(&audit, event);
                power.touch();
            }
            !power.is_off()
        }
    };
    let (signed, signed_again) = (record(audit, power), record(audit, power));
    ports.sign = tap(ports.sign.clone(), move |SignHeader { grant, block }, reply| {
        signed(reply.is_ok(), Event::Signed { height: block.height(), hash: block.hash(), term: grant.term })
    });
    ports.sign_again = tap(ports.sign_again.clone(), move |SignAgain { header, .. }, reply| {
        signed_again(reply.is_ok(), Event::SignedAgain { height: header.height, hash: header.hash() })
    });
}

fn add_if_missing(audit: &MemoryAudit, event: Event) {
    if !audit.lines().iter().any(|line| line.event == event) {
        let line = Line { time: Timestamp::default(), event };
        audit.clone().record(&line).expect("an audit log in memory cannot fail");
    }
}

/// The machine's audit log, with its last known length.
struct Log {
    audit: MemoryAudit,
    len: usize,
}

impl Log {
    fn new(audit: &MemoryAudit) -> Self {
        Self { audit: audit.clone(), len: audit.lines().len() }
    }

    /// Returns whether lines were added since the last call.
    fn has_grown(&mut self) -> bool {
        let added = self.audit.since(self.len).len();
        self.len += added;
        added > 0
    }
}

/// An audit log that passes each line to `inner`, and copies the line to the machine's audit log. No copy is
/// made if `inner` has already written the line there.
struct Tee {
    inner: Box<dyn Audit>,
    log: Log,
}

impl Audit for Tee {
    fn record(&mut self, line: &Line) -> Result<(), AuditIo> {
        self.inner.record(line)?;
        if !self.log.has_grown() {
            self.log.audit.record(line)?;
            self.log.len += 1;
        }
        Ok(())
    }
}
