//! The types of tidings-services, and its adapter for tower.

use std::error::Error;
use std::fmt::Debug;
use std::panic::{RefUnwindSafe, UnwindSafe};

use tidings_services::{Instance, Instances, Offer, Service, ServiceError, Services};

fn types_have_the_traits_that_they_had() {
    {
        fn each<T: Clone + Debug + Eq + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
        each::<Instance>();
        each::<ServiceError>();
    }
    {
        fn each<T: Error>() {}
        each::<ServiceError>();
    }
    {
        fn each<T: Clone + Debug + Send + Sync + Unpin>() {}
        each::<Instances>();
        each::<Service>();
        each::<Services>();
    }
    {
        fn each<T: Debug + Send + Sync + Unpin>() {}
        each::<Offer>();
    }
    {
        fn each<T: Debug + Send + Unpin>() {}
        each::<tidings_tower::DiscoverService<fn(&Instance)>>();
    }
}

fn futures_can_move_between_threads(offer: &Offer, service: &Service) {
    fn gives<T>(_: impl Future<Output = T> + Send) {}
    gives::<bool>(offer.drain("deploy"));
    gives::<Option<Instances>>(service.changed(&service.load()));
}
