//! What a repeated `Subscribe` leaves in the metadata.

use super::fixture::{Fixture, tenant};
use crate::signers::ALICE;

#[tokio::test(crate = "seeded", start_paused = true)]
async fn only_the_first_of_several_quick_repetitions_is_recorded() {
    let fixture = Fixture::start().await;
    let catalogue = fixture.0.node.catalogue();
    let topic = fixture.topic(ALICE, "news").await;
    let queue = fixture.queue(ALICE, "inbox", &topic).await;
    let subscribe = async || {
        fixture.subscribe(ALICE, &topic, &queue).await;
        let subscriptions = catalogue.subscriptions_by(tenant(ALICE), None, 1);
        catalogue.repeated_at_ms(&subscriptions[0])
    };

    assert_eq!(subscribe().await, None);
    let recorded = subscribe().await;
    assert!(recorded.is_some());
    assert_eq!(subscribe().await, recorded);
}
