//! Captures the message of the first panic in a history's thread.

use std::cell::{Cell, RefCell};
use std::sync::Once;

thread_local! {
    /// The first panic message of this thread. The outer `Option` is `None` while capturing is off.
    static FIRST: RefCell<Option<Option<String>>> = const { RefCell::new(None) };
    /// The node that this thread is currently polling.
    static NODE: Cell<Option<usize>> = const { Cell::new(None) };
}

/// Records which node is being polled, so that a panic message can name the node.
pub(crate) fn set_current_node(node: Option<usize>) {
    NODE.set(node);
}

/// Returns the node that is being polled.
pub(crate) fn current_node() -> Option<usize> {
    NODE.get()
}

static HOOK: Once = Once::new();

/// Starts capturing the first panic of this thread, and stops printing its panics.
pub(super) fn start_capture() {
    HOOK.call_once(|| {
        let before = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            let payload = panic.payload();
            let text = payload.downcast_ref::<String>().map(String::as_str);
            let text = text.or_else(|| payload.downcast_ref::<&str>().copied());
            let text = text.unwrap_or("a panic without words").to_owned();
            let place = panic.location().map_or_else(String::new, |place| format!(" ({place})"));
            let node = NODE.get().map_or_else(String::new, |node| format!(" in n{node}"));
            let kept = FIRST.with_borrow_mut(|first| match first {
                None => false,
                Some(kept) => {
                    kept.get_or_insert(text + &place + &node);
                    true
                }
            });
            if !kept {
                before(panic);
            }
        }));
    });
    FIRST.set(Some(None));
    NODE.set(None);
}

/// Returns the message of the first panic since `start_capture` was called.
pub(super) fn first() -> Option<String> {
    FIRST.with_borrow(|first| first.clone().flatten())
}
