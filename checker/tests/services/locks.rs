//! Services whose objects are locks. A client releases a lock before it asks for another.

use super::simulation::{Context, Request, or_null};

#[derive(Default)]
pub(super) struct Lock {
    holder: Option<usize>,
    /// The tokens that were given out.
    tokens: Vec<u64>,
}

impl Lock {
    fn acquire(&mut self, context: &mut Context) {
        self.holder = Some(context.client);
        context.keeps_key[context.client] = true;
    }

    fn release(&mut self, context: &mut Context) {
        self.holder = None;
        context.keeps_key[context.client] = false;
    }
}

/// A wrong answer grants a lock that is held.
pub(super) fn lock(lock: &mut Lock, context: &mut Context) -> Request<Lock> {
    let owner = format!(r#""c{}""#, context.client);
    if lock.holder == Some(context.client) {
        return Request::write("release", owner, Lock::release);
    }
    Request::new("acquire", owner.clone(), |lock: &mut Lock, context| {
        match lock.holder {
            None => lock.acquire(context),
            Some(_) if context.goes_wrong() => {}
            Some(_) => return Err("held"),
        }
        Ok(owner)
    })
}

/// A wrong answer is an old token.
pub(super) fn lease(lock: &mut Lock, context: &mut Context) -> Request<Lock> {
    if lock.holder == Some(context.client) {
        return Request::write("release", or_null(lock.tokens.last()), Lock::release);
    }
    Request::new("acquire", "null", |lock: &mut Lock, context| {
        if lock.holder.is_some() {
            return Err("held");
        }
        lock.tokens.push(context.fresh());
        // A lease expires if its client never learns the token.
        if !context.times_out {
            lock.acquire(context);
        }
        Ok(or_null(context.latest(&lock.tokens)))
    })
}
