module amqpbench

go 1.24

require github.com/rabbitmq/amqp091-go v1.17.0
