//! A macro for handlers that only pass their message to one function.

/// Implements one handler per row: `Message => |actor's field, message| call;`.
macro_rules! delegate {
    ($actor:ty, async: $($type:ty => |$field:ident, $message:pat_param| $call:expr;)*) => {$(
        impl actix::Handler<$type> for $actor {
            type Result = actix::ResponseFuture<<$type as actix::Message>::Result>;

            fn handle(&mut self, $message: $type, _: &mut actix::Context<Self>) -> Self::Result {
                let $field = self.$field.clone();
                Box::pin(async move { $call.await })
            }
        }
    )*};
    ($actor:ty, $result:ty: $($type:ty => |$field:ident, $message:pat_param| $call:expr;)*) => {$(
        impl actix::Handler<$type> for $actor {
            type Result = $result;

            fn handle(&mut self, $message: $type, _: &mut actix::Context<Self>) -> Self::Result {
                let $field = &self.$field;
                $call
            }
        }
    )*};
}

pub(crate) use delegate;
