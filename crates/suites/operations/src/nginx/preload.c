// Preloaded into the agents. While one of these files exists, it gives them a slow disk or a wrong clock.
#include <errno.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int exists(const char *path) {
    int before = errno;
    int found = access(path, F_OK) == 0;
    errno = before;
    return found;
}

int fsync(int fd) {
    if (exists("/run/slow-disk")) sleep(1);
    return syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
    return fsync(fd);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    if (result == 0 && clock == CLOCK_REALTIME && exists("/run/clock-behind")) time->tv_sec -= 3600;
    return result;
}
