//! Passes approved requests to a key, and probes external keys.
//!
//! The signer serves other requests while an external key signs. The callers bound the requests in flight:
//! one header, and a window for each DA lane.

use std::sync::Arc;

use actix::fut::wrap_future;
use actix::{ActorFutureExt, ActorResponse, AsyncContext, Context, Handler, ResponseFuture, WrapFuture};
use baton_messages::chain::Block;
use baton_messages::key_proof::{self, KeyProof, ProveKey};
use baton_messages::pace::Step;
use baton_messages::signer::{SignAgain, SignData, SignEnvelope, SignError, SignHeader};
use baton_messages::types::{Grant, Hash, Height};
use bytes::Bytes;
use futures::FutureExt;
use tokio::time::Instant;

use super::Signer;
use super::audit::Event;
use super::availability::{PROBE_INTERVAL, PROBE_VALIDITY};
use super::key::{KeyFailure, Urgency, chain_probe};
use super::slot::Record;

/// A request that has passed all checks, including the guard.
pub(super) enum Approved {
    /// The guard already has the signature.
    Cached(Bytes),
    Sign(Request),
}

pub(super) struct Request {
    /// Index into the signer's keys.
    pub(super) key: usize,
    pub(super) payload: Bytes,
    pub(super) purpose: Purpose,
}

/// Determines what is recorded before a signature is released.
pub(super) enum Purpose {
    /// The guarded header. Only a planted bug sets `late`, a guard record that is not written yet.
    Header { grant: Grant, block: Arc<Block>, late: Option<Box<Record>> },
    /// An older header.
    Again(Height, Hash),
    /// An envelope or block data.
    Blob,
}

type Reply = ActorResponse<Signer, Result<Bytes, SignError>>;

impl Signer {
    fn begin_signing(
        &mut self,
        what: &'static str,
        (height, hash): (Height, Hash),
        approved: Result<Approved, SignError>,
    ) -> Reply {
        let Request { key, payload, purpose } = match approved {
            Ok(Approved::Sign(request)) => request,
            Ok(Approved::Cached(signature)) => {
                return Reply::reply(self.answer(what, height, hash, Ok(signature)));
            }
            Err(error) => return Reply::reply(self.answer(what, height, hash, Err(error))),
        };
        let urgency = match purpose {
            Purpose::Header { .. } => Urgency::Header,
            Purpose::Again(..) | Purpose::Blob => Urgency::Background,
        };
        let requested = Instant::now();
        let mut signing = self.keys[key].sign(payload, urgency);
        let end = move |signed: Result<Bytes, KeyFailure>, this: &mut Self| {
            if let Some(availability) = &mut this.keys[key].availability {
                this.metrics.external.observe(requested.elapsed().as_secs_f64());
                match &signed {
                    Ok(_) if urgency == Urgency::Header => {
                        availability.header_signed(requested);
                        Step::Signer.report(requested.elapsed(), this.timed.as_ref());
                    }
                    Ok(_) => {}
                    // An outage is no refusal: it ends without an operator, and the caller retries.
                    Err(failure) => {
                        availability.failed(failure.to_string());
                        this.metrics.external_failures.inc();
                        return Err(SignError::Key(failure.to_string()));
                    }
                }
            }
            let released = this.release(purpose, signed);
            this.answer(what, height, hash, released)
        };
        match (&mut signing).now_or_never() {
            Some(signed) => Reply::reply(end(signed, self)),
            None => Reply::r#async(signing.into_actor(self).map(|signed, this, _| end(signed, this))),
        }
    }

    /// Records a verified signature, and returns it.
    pub(super) fn release(
        &mut self,
        purpose: Purpose,
        signed: Result<Bytes, KeyFailure>,
    ) -> Result<Bytes, SignError> {
        let signature = signed.map_err(|failure| SignError::Key(failure.to_string()))?;
        match purpose {
            Purpose::Header { grant, block, late } => self.header_signed(grant, &block, late, &signature)?,
            Purpose::Again(height, hash) => {
                self.record(Event::SignedAgain { height, hash })?;
                self.metrics.signed.inc();
            }
            Purpose::Blob => {}
        }
        Ok(signature)
    }

    pub(super) fn start_probing(&mut self, ctx: &mut Context<Self>) {
        if self.keys.iter().any(|key| key.availability.is_some()) {
            self.begin_probes(ctx);
            ctx.run_interval(PROBE_INTERVAL, Self::begin_probes);
        }
    }

    fn begin_probes(&mut self, ctx: &mut Context<Self>) {
        let now = Instant::now();
        let guarded = self.guard.as_ref().map_or(self.progress.last_block, |guard| guard.record().height);
        let message = chain_probe(&self.config.chain.name, guarded.next());
        let mut unavailable = 0;
        for (index, key) in self.keys.iter_mut().enumerate() {
            let Some(availability) = &key.availability else { continue };
            unavailable += i64::from(availability.unavailable_reason(now).is_some());
            if key.needs_probe(now) {
                let signing = key.sign(message.clone(), Urgency::Header);
                let probe = wrap_future::<_, Self>(tokio::time::timeout(PROBE_VALIDITY, signing));
                ctx.spawn(probe.map(move |signed, this, _| {
                    let late = |_| Err(KeyFailure(format!("no reply within {PROBE_VALIDITY:?}")));
                    this.end_probe(index, now, signed.unwrap_or_else(late));
                }));
            }
        }
        self.metrics.unavailable_keys.set(unavailable);
    }

    fn end_probe(&mut self, key: usize, requested: Instant, signed: Result<Bytes, KeyFailure>) {
        let Some(availability) = &mut self.keys[key].availability else { return };
        match signed {
            Ok(_) => {
                availability.probe_signed(requested, Instant::now());
                Step::Signer.report(requested.elapsed(), self.timed.as_ref());
            }
            Err(failure) => {
                availability.failed(failure.to_string());
                self.metrics.external_failures.inc();
            }
        }
    }
}

impl Handler<SignHeader> for Signer {
    type Result = Reply;

    fn handle(&mut self, SignHeader { grant, block }: SignHeader, _: &mut Context<Self>) -> Reply {
        let approved = self.approve_header(grant, &block);
        self.begin_signing("header", (block.height(), block.hash()), approved)
    }
}

impl Handler<SignAgain> for Signer {
    type Result = Reply;

    fn handle(&mut self, SignAgain { header, child }: SignAgain, _: &mut Context<Self>) -> Reply {
        let approved = self.approve_again(&header, &child);
        self.begin_signing("again", (header.height, header.hash()), approved)
    }
}

impl Handler<SignEnvelope> for Signer {
    type Result = Reply;

    fn handle(&mut self, SignEnvelope { signed }: SignEnvelope, _: &mut Context<Self>) -> Reply {
        let approved = self.approve_envelope(&signed);
        self.begin_signing("envelope", (signed.header.height, signed.header.hash()), approved)
    }
}

impl Handler<SignData> for Signer {
    type Result = Reply;

    fn handle(&mut self, SignData { block }: SignData, _: &mut Context<Self>) -> Reply {
        let approved = self.approve_data(&block);
        self.begin_signing("data", (block.height(), block.hash()), approved)
    }
}

impl Handler<ProveKey> for Signer {
    type Result = ResponseFuture<Result<KeyProof, SignError>>;

    fn handle(&mut self, ProveKey { address, challenge }: ProveKey, _: &mut Context<Self>) -> Self::Result {
        let key = self.keys.iter().find(|key| key.identity.address == address.0[..]);
        let begun = key
            .map(|key| (key.public(), key.sign(key_proof::message(challenge).into(), Urgency::Background)));
        Box::pin(async move {
            let (public_key, signing) =
                begun.ok_or_else(|| SignError::Invalid("this node lacks that key".to_owned()))?;
            let signature = signing.await.map_err(|failure| SignError::Key(failure.to_string()))?;
            Ok(KeyProof::new(public_key, &signature).expect("the signature was verified"))
        })
    }
}
