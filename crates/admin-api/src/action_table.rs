//! The table of the actions that run for a tenant. Their declarations, dispatch, audit targets and redaction are generated from it.
//!
//! A row has a name, a [`Permission`](crate::Permission), a [`RequestKind`](crate::RequestKind), an `AuditRule`, and in
//! brackets the fields that identify its target in the audit log. No column has a default.

/// Passes the table to the macro `$generate`.
#[macro_export]
macro_rules! tenant_actions {
    ($generate:ident) => { $generate! {
        // Operations on a tenant's resources. The last two columns are functions: in `hikyaku-admin`, the one that redacts
        // the response, and in the gateway's `operator` module, the handler.
        queue {
            ListQueueNumbers -> QueuePage, View, Repeatable, Buffered, [], unredacted, list_queue_numbers::list;
            DescribeConsumption -> Consumption, View, Repeatable, Buffered, [], unredacted, consumption::describe;
            ListAdvice -> AdvicePage, View, Repeatable, Buffered, [], unredacted, advice::list;
            PauseQueue -> (), ManageQueues, Change, Always, [QueueUrl, MessageGroupId], unredacted, pause_queue::pause;
            ResumeQueue -> (), ManageQueues, Change, Buffered, [QueueUrl, MessageGroupId], unredacted, pause_queue::resume;
            PeekMessages -> PeekedMessages, ReadMessages, Repeatable, Buffered, [QueueUrl, MessageIds, MessageGroupId], unredacted, messages::peek;
            RemoveMessages -> RemovedMessages, ManageQueues, Change, Always, [QueueUrl, MessageIds, MessageGroupId], unredacted, messages::remove;
            MoveMessages -> MovedMessages, ManageQueues, Change, Buffered, [QueueUrl, DestinationQueueUrl, MessageIds, MessageGroupId], unredacted, move_messages::move_selected;
            ReleaseMessages -> ReleasedMessages, ManageQueues, Change, Buffered, [QueueUrl, MessageIds, MessageGroupId], unredacted, messages::release;
            ListBlockedGroups -> BlockedGroups, ReadMessages, Repeatable, Buffered, [QueueUrl], unredacted, groups::list_blocked;
            ListLargestGroups -> LargestGroups, ReadMessages, Repeatable, Buffered, [QueueUrl], unredacted, groups::list_largest;
            StartReplay -> ReplayDescription, ManageQueues, Change, Buffered, [QueueUrl, DestinationQueueUrl, FromMs, UntilMs], unredacted, replays::start;
            CancelReplay -> ReplayDescription, ManageQueues, Change, Always, [QueueUrl], unredacted, replays::cancel;
            DescribeReplay -> ReplayDescription, View, Repeatable, Buffered, [], unredacted, replays::show;
            ListTopics -> TopicPage, View, Repeatable, Buffered, [], unredacted, topics::list;
            DescribeTopic -> TopicDescription, View, Repeatable, Buffered, [], topic, describe_topic::describe;
            CreateTopic -> ResourceArn, ManageQueues, Change, Buffered, [TopicName, Attributes, Tags], unredacted, topics::create;
            UpdateTopic -> (), ManageQueues, Change, Always, [TopicName, Attributes, Tags, RemoveTags], unredacted, topics::update;
            DeleteTopic -> (), ManageQueues, Change, Always, [TopicName], unredacted, topics::delete;
            Subscribe -> ResourceArn, ManageQueues, Change, Buffered, [Topic, Endpoint, Attributes], unredacted, topics::subscribe;
            UpdateSubscription -> (), ManageQueues, Change, Always, [SubscriptionArn, Attributes], unredacted, topics::update_subscription;
            ResumeSubscription -> (), ManageQueues, Change, Buffered, [SubscriptionArn], unredacted, topics::resume;
            Unsubscribe -> (), ManageQueues, Change, Always, [SubscriptionArn], unredacted, topics::unsubscribe;
            Publish -> Published, ManageQueues, Change, Buffered, [Topic, MessageGroupId], unredacted, topics::publish;
            TestFilter -> TestedFilter, View, Repeatable, Buffered, [], unredacted, test_filter::test;
            ListSchedules -> SchedulePage, View, Repeatable, Buffered, [], unredacted, schedules::list;
            DescribeSchedule -> ScheduleDescription, View, Repeatable, Buffered, [], schedule, schedules::describe;
            CreateSchedule -> (), ManageQueues, Change, Buffered, [ScheduleName, Attributes, Targets], unredacted, schedules::create;
            UpdateSchedule -> (), ManageQueues, Change, Always, [ScheduleName, Attributes, Targets], unredacted, schedules::update;
            DeleteSchedule -> (), ManageQueues, Change, Always, [ScheduleName], unredacted, schedules::delete;
            ListScheduleGroups -> ScheduleGroups, View, Repeatable, Buffered, [], unredacted, schedules::list_groups;
            DeleteScheduleGroup -> (), ManageQueues, Change, Always, [GroupName], unredacted, schedules::delete_group;
            ListBuses -> Buses, View, Repeatable, Buffered, [], unredacted, buses::list;
            DescribeBus -> BusDescription, View, Repeatable, Buffered, [], bus, describe_bus::describe;
            CreateBus -> (), ManageQueues, Change, Buffered, [BusName, Attributes], unredacted, buses::create;
            UpdateBus -> (), ManageQueues, Change, Always, [BusName, Attributes], unredacted, buses::update;
            DeleteBus -> (), ManageQueues, Change, Always, [BusName], unredacted, buses::delete;
            PutRule -> (), ManageQueues, Change, Always, [RuleName, Attributes, Targets], unredacted, buses::put_rule;
            DeleteRule -> (), ManageQueues, Change, Always, [RuleName], unredacted, buses::delete_rule;
            PutEvent -> AcceptedEvent, ManageQueues, Change, Buffered, [BusName], unredacted, events::put;
            TestEvent -> TestedEvent, View, Repeatable, Buffered, [], tested_event, events::test;
        }
        // The SQS actions, whose responses are those of the client port. Receives and deletes are repeatable: the messages of a
        // lost receive become visible again, and a receipt handle deletes only its own message.
        sqs {
            AddPermission, ManageQueues, Change, Buffered, [QueueUrl, Label, AccountIds, Actions];
            CancelMessageMoveTask, ManageQueues, Change, Always, [OnlyTenant];
            ChangeMessageVisibility, ManageQueues, Change, Buffered, [QueueUrl];
            ChangeMessageVisibilityBatch, ManageQueues, Change, Buffered, [QueueUrl];
            CreateQueue, ManageQueues, Change, Buffered, [QueueName, Attributes, InitialTags];
            DeleteMessage, ManageQueues, Repeatable, Buffered, [QueueUrl];
            DeleteMessageBatch, ManageQueues, Repeatable, Buffered, [QueueUrl];
            DeleteQueue, ManageQueues, Change, Always, [QueueUrl];
            GetQueueAttributes, View, Repeatable, Buffered, [];
            GetQueueUrl, View, Repeatable, Buffered, [];
            ListDeadLetterSourceQueues, View, Repeatable, Buffered, [];
            ListMessageMoveTasks, View, Repeatable, Buffered, [];
            ListQueueTags, View, Repeatable, Buffered, [];
            ListQueues, View, Repeatable, Buffered, [];
            PurgeQueue, ManageQueues, Change, Always, [QueueUrl];
            ReceiveMessage, ManageQueues, Repeatable, Buffered, [QueueUrl];
            RemovePermission, ManageQueues, Change, Always, [QueueUrl, Label];
            SendMessage, ManageQueues, Change, Buffered, [QueueUrl, MessageGroupId];
            SendMessageBatch, ManageQueues, Change, Buffered, [QueueUrl];
            SetQueueAttributes, ManageQueues, Change, Always, [QueueUrl, Attributes];
            StartMessageMoveTask, ManageQueues, Change, Buffered, [SourceArn, DestinationArn];
            TagQueue, ManageQueues, Change, Always, [QueueUrl, Tags];
            UntagQueue, ManageQueues, Change, Always, [QueueUrl, TagKeys];
        }
    } };
}
