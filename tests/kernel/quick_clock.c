/* The quick clock. It is preloaded into User-Mode Linux, which takes its time from three functions of the C library:
 * it reads CLOCK_MONOTONIC, sets one timer, and calls sigsuspend when no process can run.
 *
 * While the guest computes, SLOWDOWN seconds of the host are one second of the guest. When it has nothing to do, its
 * clock jumps to the moment at which the timer would fire. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <signal.h>
#include <stdint.h>
#include <time.h>

enum { SLOWDOWN = 20, NANOSECONDS = 1000000000 };

static int (*host_clock_gettime)(clockid_t, struct timespec *);
static int (*host_timer_settime)(timer_t, int, const struct itimerspec *, struct itimerspec *);
static int (*host_sigsuspend)(const sigset_t *);

static timer_t guest_timer;
static int64_t skipped; /* Nanoseconds of the host's clock that the jumps have saved. */

__attribute__((constructor)) static void find_host_functions(void) {
  host_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
  host_timer_settime = dlsym(RTLD_NEXT, "timer_settime");
  host_sigsuspend = dlsym(RTLD_NEXT, "sigsuspend");
}

static int64_t nanoseconds(struct timespec time) { return (int64_t)time.tv_sec * NANOSECONDS + time.tv_nsec; }

static struct timespec timespec_of(int64_t count) {
  return (struct timespec){.tv_sec = count / NANOSECONDS, .tv_nsec = count % NANOSECONDS};
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  int result = host_clock_gettime(clock, time);
  if (result == 0 && clock == CLOCK_MONOTONIC) *time = timespec_of((nanoseconds(*time) + skipped) / SLOWDOWN);
  return result;
}

int timer_settime(timer_t timer, int flags, const struct itimerspec *asked, struct itimerspec *before) {
  struct itimerspec stretched = {
      .it_value = timespec_of(nanoseconds(asked->it_value) * SLOWDOWN),
      .it_interval = timespec_of(nanoseconds(asked->it_interval) * SLOWDOWN),
  };
  guest_timer = timer;
  return host_timer_settime(timer, flags, &stretched, before);
}

int sigsuspend(const sigset_t *mask) {
  struct itimerspec pending;
  if (timer_gettime(guest_timer, &pending) == 0 && nanoseconds(pending.it_value) > 0) {
    skipped += nanoseconds(pending.it_value);
    pending.it_value = timespec_of(1);
    host_timer_settime(guest_timer, 0, &pending, NULL);
  }
  return host_sigsuspend(mask);
}
