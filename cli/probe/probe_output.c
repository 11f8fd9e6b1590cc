#include "cli/probe/probe_output.h"

#include "cli/cli.h"
#include "util/text/exposition.h"

static bool has_failed(const struct probe_result *r, uint32_t step)
{
    return r->cause != NULL && step + 1 == r->steps_n;
}

static const char *relay_of(const struct probe_result *r, uint32_t step)
{
    return step == PROBE_STEP_HELLO  ? r->relays[0]
           : step == PROBE_STEP_HEAR ? r->relays[1]
                                     : "";
}

static void print_json(const struct probe_result *r)
{
    struct json_writer *w = cli_json_begin();
    json_put_flag(w, "ok", r->cause == NULL);
    json_key(w, "steps");
    json_array_begin(w);
    for (uint32_t i = 0; i < r->steps_n; i++) {
        json_object_begin(w);
        json_put_text(w, "step", probe_step_names[i]);
        json_put_number(w, "took_ms", r->took_us[i] / 1000);
        if (relay_of(r, i)[0] != '\0') {
            json_put_text(w, "relay", relay_of(r, i));
        }
        json_object_end(w);
    }
    json_array_end(w);
    if (r->cause != NULL) {
        json_put_text(w, "failed", probe_step_names[r->steps_n - 1]);
        json_put_text(w, "message", r->error);
        json_put_text(w, "likely_cause", r->cause);
    }
    if (r->warning[0] != '\0') {
        json_put_text(w, "warning", r->warning);
    }
    cli_json_end();
}

void probe_print(const struct probe_result *r, bool json)
{
    if (json) {
        print_json(r);
        return;
    }
    for (uint32_t i = 0; i < r->steps_n; i++) {
        (void)printf(
            "%-8s %-6s %7s%s%s\n", probe_step_names[i],
            has_failed(r, i) ? "FAILED" : "ok", cli_span(r->took_us[i] / 1000),
            relay_of(r, i)[0] != '\0' ? "  at relay " : "", relay_of(r, i));
    }
    if (r->cause != NULL) {
        (void)printf("\nError: %s\nLikely cause: %s\n", r->error, r->cause);
    }
    if (r->warning[0] != '\0') {
        (void)printf("\nWarning: %s\n", r->warning);
    }
    (void)fflush(stdout);
}

size_t probe_metrics(const struct probe_result *r,
                     char out[PROBE_METRICS_BYTES])
{
    struct exposition x = {
        .out = out, .bytes = PROBE_METRICS_BYTES, .prefix = "baton_probe_"};
    const struct metric success = {
        "success", "1 if all steps of the probe worked.", r->cause == NULL};
    struct metric failed = {"step_failed", "1 for the step that failed.", 0};
    struct metric took = {"step_duration_seconds",
                          "The step's time; 0 if it didn't begin.", 0};
    char labels[PROBE_STEP_HOLD][32];
    exposition_put_all(&x, &success, 1);
    exposition_head(&x, &failed);
    for (uint32_t i = 0; i < countof(labels); i++) {
        (void)snprintf(labels[i], sizeof labels[i], "step=\"%s\"",
                       probe_step_names[i]);
        failed.value = has_failed(r, i);
        exposition_sample(&x, &failed, labels[i]);
    }
    exposition_head(&x, &took);
    for (uint32_t i = 0; i < countof(labels); i++) {
        took.value = r->took_us[i];
        exposition_sample_us(&x, &took, labels[i]);
    }
    return exposition_finish(&x);
}
