/* Lets User-Mode Linux 6.1 run on CPUs with AMX. It is preloaded into that program.
 *
 * The guest restores a process's floating-point registers from a buffer of a fixed size, but the host accepts only a
 * whole XSAVE area, which AMX makes larger. No guest process may use AMX, so the rest of the area can be zero. */

#define _GNU_SOURCE
#include <cpuid.h>
#include <dlfcn.h>
#include <elf.h>
#include <stdarg.h>
#include <string.h>
#include <sys/ptrace.h>
#include <sys/uio.h>

static long (*real_ptrace)(enum __ptrace_request, ...);
static char area[1 << 16];
static struct iovec whole = {.iov_base = area};

__attribute__((constructor)) static void set_up(void) {
  real_ptrace = dlsym(RTLD_NEXT, "ptrace");
  unsigned bytes = 0, unused;
  __get_cpuid_count(0xd, 0, &unused, &bytes, &unused, &unused);
  whole.iov_len = bytes;
}

long ptrace(enum __ptrace_request request, ...) {
  va_list arguments;
  va_start(arguments, request);
  pid_t pid = va_arg(arguments, pid_t);
  void *address = va_arg(arguments, void *);
  struct iovec *data = va_arg(arguments, void *);
  va_end(arguments);

  if (request == PTRACE_SETREGSET && address == (void *)NT_X86_XSTATE && data->iov_len < whole.iov_len) {
    memcpy(area, data->iov_base, data->iov_len);
    data = &whole;
  }
  return real_ptrace(request, pid, address, data);
}
