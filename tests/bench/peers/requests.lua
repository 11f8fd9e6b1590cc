-- For wrk: sends the requests of a file in turn, and prints a line of JSON.
--
--     wrk --script requests.lua URL -- FILE
--
-- A line of FILE is a path to GET, or a path, a blank and a body to POST.
local requests = {}
local at = 0

function init(arguments)
    for line in io.lines(arguments[1]) do
        local path, body = line:match("^(%S+) (.*)$")
        table.insert(requests,
            wrk.format(body and "POST" or "GET", path or line, nil, body))
    end
end

function request()
    at = at % #requests + 1
    return requests[at]
end

function done(summary)
    local failed = 0
    for _, n in pairs(summary.errors) do
        failed = failed + n
    end
    print(string.format('{"total":%d,"failed":%d,"per_second":%.0f}',
        summary.requests, failed, summary.requests / summary.duration * 1e6))
end
