// `volume DIR` serves the file DIR/image as DIR/device through FUSE, throttled to the limits in DIR/limits.
// That file holds "IOPS MB/s MILLISECONDS", and is read ten times a second.
// The program exits when the device is unmounted and unused.
//
// As in cloud block storage, reads and writes share one queue, one IOPS budget and one throughput budget.
// Up to 0.1 s of unused budget can be spent in a burst.
// The device must never stall, because every `sync` on the machine would wait for it.
// Limits below 50 IOPS or 2 MB/s are therefore ignored.
#define _GNU_SOURCE
#define FUSE_USE_VERSION 34
#include <errno.h>
#include <fcntl.h>
#include <fuse_lowlevel.h>
#include <math.h>
#include <poll.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

constexpr int QUEUE = 4096;
constexpr int MIN_IOPS = 50;
constexpr int MIN_MEGABYTES = 2;

static struct pending {
  fuse_req_t request;
  off_t offset;
  size_t size;
  bool is_write;
  double due;
} queue[QUEUE];
static unsigned first, end;
static int image;
static double iops = 1e9, megabytes = 1e9, latency_ms;
// The monotonic times, in seconds, until which the accepted requests have used up the IOPS budget and the throughput budget.
static double operations_clock, bytes_clock;

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

static void enqueue(fuse_req_t request, off_t offset, size_t size, bool is_write) {
  double time = now();
  operations_clock = fmax(operations_clock, time - 0.1) + 1 / iops;
  bytes_clock = fmax(bytes_clock, time - 0.1) + size / 1e6 / megabytes;
  double due = fmax(time, fmax(operations_clock, bytes_clock)) + latency_ms / 1e3;
  queue[end++ % QUEUE] = (struct pending){request, offset, size, is_write, due};
}

static void answer(struct pending *pending) {
  static char bytes[1 << 20];
  if (pending->is_write) {
    fuse_reply_write(pending->request, pending->size);
    return;
  }
  ssize_t count = pread(image, bytes, pending->size, pending->offset);
  if (count < 0) fuse_reply_err(pending->request, errno);
  else fuse_reply_buf(pending->request, bytes, count);
}

static void on_init(void *, struct fuse_conn_info *connection) {
  connection->max_background = connection->congestion_threshold = QUEUE / 4;
}

static void on_getattr(fuse_req_t request, fuse_ino_t, struct fuse_file_info *) {
  struct stat status;
  fstat(image, &status);
  fuse_reply_attr(request, &status, 1e9);
}

static void on_read(fuse_req_t request, fuse_ino_t, size_t size, off_t offset, struct fuse_file_info *) {
  enqueue(request, offset, size, false);
}

static void on_write(fuse_req_t request, fuse_ino_t, const char *bytes, size_t size, off_t offset, struct fuse_file_info *) {
  if (pwrite(image, bytes, size, offset) == (ssize_t)size) enqueue(request, offset, size, true);
  else fuse_reply_err(request, EIO);
}

static void read_limits(void) {
  static double next;
  if (now() < next) return;
  next = now() + 0.1;
  FILE *file = fopen("limits", "r");
  if (!file) return;
  double figures[3];
  int count = fscanf(file, "%lf %lf %lf", &figures[0], &figures[1], &figures[2]);
  fclose(file);
  if (count != 3 || figures[0] < MIN_IOPS || figures[1] < MIN_MEGABYTES) return;
  iops = figures[0];
  megabytes = figures[1];
  latency_ms = figures[2];
}

int main(int count, char **arguments) {
  struct fuse_args options = FUSE_ARGS_INIT(1, arguments);
  struct fuse_lowlevel_ops operations = {.init = on_init, .getattr = on_getattr, .read = on_read, .write = on_write};
  struct fuse_session *session = fuse_session_new(&options, &operations, sizeof operations, nullptr);
  struct fuse_buf buffer = {};
  if (count != 2 || chdir(arguments[1]) || (image = open("image", O_RDWR)) < 0 || fuse_session_mount(session, "device")) {
    perror("volume");
    return 1;
  }
  for (;;) {
    read_limits();
    while (first != end && queue[first % QUEUE].due <= now()) answer(&queue[first++ % QUEUE]);
    double wait = first == end ? 0.1 : fmin(0.1, fmax(0, queue[first % QUEUE].due - now()));
    struct pollfd requests = {fuse_session_fd(session), POLLIN};
    if (ppoll(&requests, 1, &(struct timespec){0, wait * 1e9}, nullptr) <= 0) continue;
    int received = fuse_session_receive_buf(session, &buffer);
    if (received > 0) fuse_session_process_buf(session, &buffer);
    else if (received != -EINTR) return 0;
  }
}
