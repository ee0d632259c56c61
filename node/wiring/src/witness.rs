//! A stub that replaces the engine, the signer and the DA client on a witness, which has none of these.
//!
//! A witness never holds a grant, so the stub should receive no requests. It refuses any request that does
//! arrive, with an error that names the missing component.

use actix::{Actor, Context, Handler, MessageResult};
use baton_messages::da::{DaError, GetBlobs, GetDaHead, SubmitBlobs};
use baton_messages::engine::{
    EngineError, ExecuteBlock, FilterTxs, GetPosition, InitChain, PendingTxs, Rollback, SetFinal,
};
use baton_messages::signer::{
    CheckGuard, GetSignerView, NoteSigned, SignAgain, SignData, SignEnvelope, SignError, SignHeader,
    SignerView,
};

/// An actor that refuses all engine, signer and DA requests.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Absent;

impl Actor for Absent {
    type Context = Context<Self>;
}

macro_rules! refuses {
    ($($message:ty => $error:expr),* $(,)?) => {$(
        impl Handler<$message> for Absent {
            type Result = <$message as actix::Message>::Result;

            fn handle(&mut self, _: $message, _: &mut Context<Self>) -> Self::Result {
                Err($error)
            }
        }
    )*};
}

fn no_engine() -> EngineError {
    EngineError::Unavailable("this node has no engine".to_owned())
}

fn no_key() -> SignError {
    SignError::Key("this node has no key".to_owned())
}

fn no_da() -> DaError {
    DaError::Unavailable("this node uses no DA layer".to_owned())
}

refuses! {
    InitChain => no_engine(),
    GetPosition => no_engine(),
    PendingTxs => no_engine(),
    FilterTxs => no_engine(),
    ExecuteBlock => no_engine(),
    Rollback => no_engine(),
    SetFinal => no_engine(),
    CheckGuard => no_key(),
    SignHeader => no_key(),
    SignAgain => no_key(),
    SignEnvelope => no_key(),
    SignData => no_key(),
    SubmitBlobs => no_da(),
    GetBlobs => no_da(),
    GetDaHead => no_da(),
}

impl Handler<NoteSigned> for Absent {
    type Result = Result<(), SignError>;

    /// Succeeds without effect, because a witness has no guard to advance.
    fn handle(&mut self, _: NoteSigned, _: &mut Context<Self>) -> Self::Result {
        Ok(())
    }
}

impl Handler<GetSignerView> for Absent {
    type Result = MessageResult<GetSignerView>;

    fn handle(&mut self, _: GetSignerView, _: &mut Context<Self>) -> Self::Result {
        MessageResult(SignerView::default())
    }
}
