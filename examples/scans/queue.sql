-- The queue, in PostgreSQL. Each call of a function is one transaction, so a
-- worker that freezes holds no lock.

CREATE TABLE scans (
  id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  input jsonb NOT NULL,
  priority integer NOT NULL DEFAULT 0,
  status text NOT NULL DEFAULT 'waiting'
    CHECK (status IN ('waiting', 'running', 'done', 'failed')),
  attempt integer NOT NULL DEFAULT 0,
  due timestamptz NOT NULL DEFAULT now()
);
CREATE INDEX ON scans (priority DESC, id) WHERE status = 'waiting';

CREATE TABLE attempts (
  scan bigint REFERENCES scans ON DELETE CASCADE,
  attempt integer,
  scope text NOT NULL,
  worker text NOT NULL,
  began timestamptz NOT NULL DEFAULT now(),
  ended timestamptz,
  error text,
  PRIMARY KEY (scan, attempt)
);
CREATE UNIQUE INDEX ON attempts (scope) WHERE ended IS NULL;

-- The highest epoch of each slot, and of the scheduler.
CREATE TABLE fences (scope text PRIMARY KEY, epoch bigint NOT NULL);

-- Stamps the epoch before a transaction reads anything. From then on, a former
-- holder that doesn't know of its successor changes nothing.
CREATE FUNCTION fence(_scope text, _epoch bigint) RETURNS void AS $$
BEGIN
  INSERT INTO fences VALUES (_scope, _epoch)
    ON CONFLICT (scope) DO UPDATE SET epoch = _epoch WHERE fences.epoch <= _epoch;
  IF NOT FOUND THEN
    RAISE 'stale epoch';
  END IF;
END $$ LANGUAGE plpgsql;

-- A scan has three attempts, with pauses of one and two seconds. An attempt
-- ends only once, so a repeated or late call has no effect.
CREATE FUNCTION end_attempt(_scan bigint, _attempt integer, _error text)
RETURNS void AS $$
BEGIN
  UPDATE attempts SET ended = now(), error = _error
    WHERE scan = _scan AND attempt = _attempt AND ended IS NULL;
  IF FOUND THEN
    UPDATE scans SET
      status = CASE WHEN _error IS NULL THEN 'done'
                    WHEN attempt < 3 THEN 'waiting'
                    ELSE 'failed' END,
      due = now() + interval '1 second' * 2 ^ (attempt - 1)
      WHERE id = _scan;
  END IF;
END $$ LANGUAGE plpgsql;

-- Returns the most urgent scan that is due, or no row.
CREATE FUNCTION take(_scope text, _epoch bigint, _worker text)
RETURNS SETOF scans AS $$
DECLARE
  taken scans;
BEGIN
  PERFORM fence(_scope, _epoch);
  -- The slot's previous holder may have died in the middle of a scan. That
  -- counts as an attempt, because the scan may have been the cause.
  PERFORM end_attempt(scan, attempt, 'abandoned') FROM attempts
    WHERE scope = _scope AND ended IS NULL;
  UPDATE scans SET status = 'running', attempt = attempt + 1
    WHERE id = (SELECT id FROM scans WHERE status = 'waiting' AND due <= now()
                ORDER BY priority DESC, id LIMIT 1 FOR UPDATE SKIP LOCKED)
    RETURNING * INTO taken;
  IF FOUND THEN
    INSERT INTO attempts VALUES (taken.id, taken.attempt, _scope, _worker);
    RETURN NEXT taken;
  END IF;
END $$ LANGUAGE plpgsql;

CREATE FUNCTION finish(_scope text, _epoch bigint, _scan bigint,
                       _attempt integer, _error text) RETURNS void AS $$
BEGIN
  PERFORM fence(_scope, _epoch);
  PERFORM end_attempt(_scan, _attempt, _error);
END $$ LANGUAGE plpgsql;

-- A dead worker's slot gets no new holder if no worker waits. So the scheduler
-- ends attempts that are older than any scan can take.
CREATE FUNCTION sweep(_scope text, _epoch bigint, OUT depth integer) AS $$
BEGIN
  PERFORM fence(_scope, _epoch);
  PERFORM end_attempt(scan, attempt, 'abandoned') FROM attempts
    WHERE ended IS NULL AND began < now() - interval '10 seconds';
  SELECT count(*) INTO depth FROM scans WHERE status IN ('waiting', 'running');
END $$ LANGUAGE plpgsql;
