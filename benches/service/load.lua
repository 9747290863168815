-- The requests of wrk. Its arguments are `many`, `one` or `new`, and the number of existing keys.
-- It needs a single thread, because two threads would use the same new keys.

local thread

function setup(only_thread)
    thread = only_thread
end

function init(arguments)
    local keys = tonumber(arguments[2])
    next_key = ({
        many = function() return math.random(0, keys - 1) end,
        one = function() return 0 end,
        new = function() return keys + sent end,
    })[arguments[1]]
    tail = "/add HTTP/1.1\r\nHost: " .. wrk.host .. "\r\nContent-Length: 0\r\n\r\n"
    sent = 0
end

function request()
    local key = next_key()
    sent = sent + 1
    return "POST /counter/" .. key .. tail
end

-- Prints: requests that were sent, succeeded and failed; successes/s; p50 and p99 in ms.
function done(summary, latency)
    local errors = summary.errors
    local succeeded = summary.requests - errors.status
    local failed = errors.connect + errors.read + errors.write + errors.status
    print(string.format("%d %d %d %.3f %.3f %.3f",
        thread:get("sent"), succeeded, failed, succeeded / summary.duration * 1e6,
        latency:percentile(50) / 1e3, latency:percentile(99) / 1e3))
end
