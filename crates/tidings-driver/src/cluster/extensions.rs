//! The state that other crates attach to a node, by its type.

use std::any::Any;
use std::sync::{Arc, Mutex, PoisonError};

/// At most one value of each type.
#[derive(Default)]
pub(super) struct Extensions(Mutex<Vec<Arc<dyn Any + Send + Sync>>>);

impl Extensions {
    pub(super) fn get_or_default<T: Default + Send + Sync + 'static>(&self) -> Arc<T> {
        let mut values = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        for value in values.iter() {
            if let Ok(value) = Arc::clone(value).downcast() {
                return value;
            }
        }

        let value = Arc::new(T::default());
        values.push(value.clone());
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_type_has_one_value_that_ends_with_its_node() {
        let (node, other) = (Extensions::default(), Extensions::default());
        *node.get_or_default::<Mutex<u8>>().lock().unwrap() = 7;

        assert_eq!(*node.get_or_default::<Mutex<u16>>().lock().unwrap(), 0);
        assert_eq!(*node.get_or_default::<Mutex<u8>>().lock().unwrap(), 7);
        assert_eq!(*other.get_or_default::<Mutex<u8>>().lock().unwrap(), 0);

        let value = Arc::downgrade(&node.get_or_default::<Mutex<u8>>());
        drop(node);
        assert!(value.upgrade().is_none());
    }
}
