//! The error and future types shared by all environment interfaces.

use std::pin::Pin;

/// A boxed future, for traits that are used as trait objects.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A boxed future that fails if the environment does.
pub type TryFuture<'a, T> = BoxFuture<'a, Result<T, EnvironmentError>>;

/// An error from the environment while carrying out a fault's request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct EnvironmentError(pub String);
