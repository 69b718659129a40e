//! Relays the rows of a PostgreSQL table to queues and topics.
