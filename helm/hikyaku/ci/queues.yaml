queues:
  orders:
    MessageRetentionPeriod: 1209600
    VisibilityTimeout: 0
    DeadLetterQueue: orders-dead
    MaxReceiveCount: 5
    tags: {team: shop, cost.center: "7"}
  orders-dead:
    RedriveAllowPolicy: {redrivePermission: allowAll}
  jobs: {}
  limited: {Hikyaku.MaxInFlightPerGroup: 5, Hikyaku.Rate: 100/1}
  jobs.fifo: {ContentBasedDeduplication: true}
topics:
  events:
    DisplayName: Shop events
    MaximumMessageSize: 1048576
    tags: {team: shop}
    subscriptions:
      jobs: {}
      orders:
        RawMessageDelivery: true
        FilterPolicy: {kind: [paid, null], total: [{numeric: [">", 9.5]}]}
        DeadLetterQueue: orders-dead
  steps.fifo:
    ContentBasedDeduplication: true
    subscriptions:
      jobs.fifo: {}
  idle: {}
buses:
  shop.eu:
    rules:
      paid:
        EventPattern: {detail: {total: [{numeric: [">", 9.5]}]}}
        targets:
          jobs: {}
          news: {Target: "topic:events", InputPathsMap: {total: $.detail.total}, InputTemplate: '{"paid": <total>}'}
schedules:
  reports/daily:
    ScheduleExpression: cron(0 9 * * ? *)
    ScheduleExpressionTimezone: Asia/Tokyo
    MaximumWindowInMinutes: 5
    Target: jobs
    Input: {at: <aws.scheduler.scheduled-time>}
