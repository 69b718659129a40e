CREATE TABLE orders (
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    -- The customer is also the message group, and SQS restricts the characters and length of those.
    customer text NOT NULL CHECK (customer ~ '^[A-Za-z0-9_-]{1,128}$'),
    item text NOT NULL CHECK (item <> ''),
    due_at timestamptz NOT NULL,
    status text NOT NULL DEFAULT 'placed' CHECK (status IN ('placed', 'reminded', 'paid', 'shipped'))
);
