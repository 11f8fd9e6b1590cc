#include "cli/sessions/cli_descendants.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/pidfd.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

/* checks in a row without a process that we may kill; the rest belongs to other
 * users */
#define SWEEP_IDLE_MAX 100

struct process {
    pid_t pid;
    pid_t parent;
    pid_t group;
    char name[DESCENDANTS_NAME_BYTES];
};

struct processes {
    struct process *all;
    size_t n;
    size_t max;
};

/* Reads "PID (NAME) STATE PARENT GROUP ..."; NAME may hold any character.
 * False: the process is gone. */
static bool read_process(const char *pid, struct process *out)
{
    char path[64];
    char text[512];
    (void)snprintf(path, sizeof path, "/proc/%.20s/stat", pid);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    ssize_t n = read(fd, text, sizeof text - 1);
    (void)close(fd);
    text[n > 0 ? n : 0] = '\0';
    const char *name = strchr(text, '(');
    const char *name_end = strrchr(text, ')');
    if (name == NULL || name_end == NULL || strlen(name_end) < 5) {
        return false;
    }
    (void)snprintf(out->name, sizeof out->name, "%.*s",
                   (int)(name_end - name - 1), name + 1);
    char *rest = NULL;
    out->pid = (pid_t)strtol(pid, NULL, 10);
    out->parent = (pid_t)strtol(name_end + 4, &rest, 10);
    out->group = (pid_t)strtol(rest, NULL, 10);
    return true;
}

static void list_processes(struct processes *p)
{
    p->n = 0;
    DIR *dir = opendir("/proc");
    if (dir == NULL) {
        return;
    }
    for (struct dirent *e = readdir(dir); e != NULL; e = readdir(dir)) {
        struct process one;
        if (e->d_name[0] < '1' || e->d_name[0] > '9' ||
            !read_process(e->d_name, &one)) {
            continue;
        }
        if (p->n == p->max) {
            p->max = p->max == 0 ? 512 : p->max * 2;
            p->all = realloc(p->all, p->max * sizeof *p->all);
            ASSERT(p->all != NULL);
        }
        p->all[p->n++] = one;
    }
    (void)closedir(dir);
}

/* Signals a process through a pidfd, after checking that the pid still belongs
 * to it. A process with a new parent is found in the next round. True: signal
 * sent; the process may take time to end. */
static bool signal_process(const struct process *p, int signo)
{
    char pid[16];
    struct process now;
    bool sent = false;
    int fd = pidfd_open(p->pid, 0);
    (void)snprintf(pid, sizeof pid, "%d", (int)p->pid);
    if (fd >= 0 && read_process(pid, &now) && now.parent == p->parent) {
        sent = pidfd_send_signal(fd, signo, NULL, 0) == 0;
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    return sent;
}

/* Signals the descendants of `root`. True: at least one got the signal. */
static bool signal_below(const struct processes *p, pid_t root,
                         const struct hit *hit, int depth)
{
    bool any = false;
    for (size_t i = 0; i < p->n && depth < 64; i++) {
        if (p->all[i].parent != root) {
            continue;
        }
        if (hit->groups[0] == 0 || hit->groups[0] == p->all[i].group ||
            hit->groups[1] == p->all[i].group) {
            any |= signal_process(&p->all[i], hit->signo);
        }
        any |= signal_below(p, p->all[i].pid, hit, depth + 1);
    }
    return any;
}

void descendants_signal(const struct hit *hit)
{
    struct processes p = {NULL, 0, 0};
    list_processes(&p);
    (void)signal_below(&p, getpid(), hit, 0);
    free(p.all);
}

void descendants_name(char out[DESCENDANTS_NAME_BYTES])
{
    const pid_t self = getpid();
    struct processes p = {NULL, 0, 0};
    list_processes(&p);
    size_t i = 0;
    while (i < p.n && p.all[i].parent != self) {
        i++;
    }
    const bool named = i < p.n && p.all[i].name[0] != '\0';
    (void)snprintf(out, DESCENDANTS_NAME_BYTES, "%s",
                   named ? p.all[i].name : "?");
    free(p.all);
}

bool descendants_remain(void)
{
    pid_t reaped = 0;
    do {
        reaped = waitpid(-1, NULL, WNOHANG);
    } while (reaped > 0);
    return reaped == 0 || errno != ECHILD;
}

/* Orphans become our children, so each round reaches further down, and
 * processes that are being killed can't fork. Without children it reads no
 * process, because a worker's thousands of guards may all end at once. */
void descendants_sweep(void)
{
    const struct hit kill_it = {.signo = SIGKILL};
    struct processes p = {NULL, 0, 0};
    for (int idle = 0; idle < SWEEP_IDLE_MAX && descendants_remain(); idle++) {
        list_processes(&p);
        if (signal_below(&p, getpid(), &kill_it, 0)) {
            idle = 0;
        }
        if (descendants_remain()) {
            (void)poll(NULL, 0, DESCENDANTS_SWEEP_MS);
        }
    }
    free(p.all);
}

bool descendants_adopt(void)
{
    siginfo_t info;
    const bool alone =
        waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) != 0 &&
        errno == ECHILD;
    if (alone) {
        (void)prctl(PR_SET_CHILD_SUBREAPER, 1);
    }
    return alone;
}
