apiVersion: v2
name: hikyaku
description: A replicated queue service with the Amazon SQS, SNS and EventBridge APIs
type: application
version: 0.34.10
appVersion: 0.34.10
kubeVersion: ">=1.27.0-0"
keywords: [sqs, queue, messaging]
