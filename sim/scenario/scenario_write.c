#include "sim/scenario/scenario_write.h"

#include <stdio.h>

#include "sim/recovery/disaster.h"

static void write_relays(const struct sim_options *o, char *out,
                         size_t out_bytes)
{
    char workers[72] = "";
    char rooms[24] = "";
    char failover[24] = "";
    if (o->failover_s > 0) {
        (void)snprintf(failover, sizeof failover, " failover %u",
                       o->failover_s);
    }
    if (o->rooms_n > 0) {
        (void)snprintf(rooms, sizeof rooms, " rooms %u", o->rooms_n);
    }
    if (o->workers_n + o->libraries_n > 0) {
        (void)snprintf(workers, sizeof workers,
                       " libraries %u workers %u partitions %u", o->libraries_n,
                       o->workers_n, o->partitions_n);
    }
    (void)snprintf(out, out_bytes,
                   "relays %u pages %u servers %u users %u%s%s%s%s\n",
                   o->relays_n, o->pages_n, o->servers_n, o->users_n, rooms,
                   o->roles_n > 0 ? " roles 1" : "", failover, workers);
}

/* Writes the settings that are off at 0. Returns their length. */
static size_t write_optional(const struct sim_options *o, char *out,
                             size_t out_bytes)
{
    const struct {
        const char *name;
        uint64_t value;
        const char *unit;
    } settings[] = {
        {"memory", o->small_bytes, ""},       {"quotas", o->quotas_us, "us"},
        {"http", o->http_rate, ""},           {"buffers", o->buffers_n, ""},
        {"refusals", o->refusals_ppm, "ppm"},
    };
    size_t at = 0;
    for (size_t i = 0; i < countof(settings); i++) {
        if (settings[i].value > 0) {
            at += (size_t)snprintf(
                out + at, out_bytes - at, "set %s %llu%s\n", settings[i].name,
                (unsigned long long)settings[i].value, settings[i].unit);
            ASSERT(at < out_bytes);
        }
    }
    return at;
}

void scenario_write_options(const struct sim_options *o, char *out,
                            size_t out_bytes)
{
    char access[48] = "";
    if (o->access_us > 0) {
        (void)snprintf(access, sizeof access, "set access %lluus\n",
                       (unsigned long long)o->access_us);
    }
    const int n = snprintf(
        out, out_bytes,
        "nodes %u spares %u\n"
        "clients %u rate %u tabs %u\n"
        "set election %llums heartbeat %llums ttl %ums drift %uppm\n"
        "set namespaces %u groups %u devices %u lease-reads %s\n"
        "set delay %lluus..%lluus disk %lluus..%lluus\n"
        "set checkpoint %u keep %u chunk %llu\n"
        "set queue %llu events %u sessions %u inflight %u\n"
        "set crowd %u choosy %s commands %u shared %u tight %s idle %s\n"
        "%s%s%s%s%s%s%s%s"
        "seeds %llu\n",
        o->nodes_n, o->spares_n, o->clients_n, o->rate, o->tabs_n,
        (unsigned long long)o->election_ms, (unsigned long long)o->heartbeat_ms,
        o->ttl_ms, o->drift_ppm, o->spaces_n, o->groups_n, o->devices_n,
        o->lease_reads ? "on" : "off", (unsigned long long)o->delay_min_us,
        (unsigned long long)o->delay_max_us, (unsigned long long)o->disk_min_us,
        (unsigned long long)o->disk_max_us, o->checkpoint_entries,
        o->log_keep_entries, (unsigned long long)o->read_bytes,
        (unsigned long long)o->client_queue_bytes, o->events_keep,
        o->sessions_max, o->inflight_max, o->crowd_n, o->choosy ? "on" : "off",
        o->commands, o->shared_rate, o->shared_tight ? "on" : "off",
        o->idle ? "on" : "off", access, o->features ? "set features on\n" : "",
        o->changes ? "set changes on\n" : "",
        o->erasures ? "set erasures on\n" : "",
        o->priorities ? "set priorities on\n" : "",
        o->lasting ? "set lasting on\n" : "", o->jobs ? "set jobs on\n" : "",
        o->same_chance ? "set jitter off\n" : "", (unsigned long long)o->seed);
    ASSERT(n > 0 && (size_t)n < out_bytes);
    size_t at = (size_t)n;
    if (o->disaster != SIM_DISASTER_OFF) {
        at += (size_t)snprintf(out + at, out_bytes - at, "disaster %s\n",
                               disaster_words[o->disaster]);
        ASSERT(at < out_bytes);
    }
    at += write_optional(o, out + at, out_bytes - at);
    if (o->relays_n > 0) {
        write_relays(o, out + at, out_bytes - at);
    }
}
