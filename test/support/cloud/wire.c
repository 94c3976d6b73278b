// `wire NEAR FAR [local]` creates the tap device NEAR in the current network namespace and FAR in a new one, and forwards packets
// between them. With `local`, both devices are in the current namespace.
// Each line on stdin sets the limits: "MILLISECONDS MBIT/S LOSS% MTU", where 0 means no limit.
// The program prints one line when the devices exist, and one after each line of input. It exits when stdin closes.
//
// MILLISECONDS is the round-trip delay, and each direction adds half of it. As in a router, packets queue for bandwidth, and are
// dropped once the queue is 50 ms long. The program replaces netem, which the kernels of many virtual machines lack.
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/if_tun.h>
#include <math.h>
#include <net/if.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

// HEADERS is the size of the virtio-net header and the Ethernet header, with which each packet begins.
constexpr int QUEUE = 16384;
constexpr int HEADERS = 10 + 14;

static struct direction {
  struct packet {
    char *bytes;
    ssize_t size;
    double due;
  } queue[QUEUE];
  unsigned first, end;
  double busy_until;
} directions[2];
static double delay_ms, megabits, loss_percent, mtu;

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

[[noreturn]] static void fail(const char *what) {
  perror(what);
  exit(1);
}

static int create_tap(const char *name) {
  struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI | IFF_VNET_HDR};
  snprintf(request.ifr_name, IFNAMSIZ, "%s", name);
  int tap = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
  if (tap < 0 || ioctl(tap, TUNSETIFF, &request) || ioctl(tap, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4)) fail(name);
  return tap;
}

static void read_limits(void) {
  char line[256];
  if (!fgets(line, sizeof line, stdin)) exit(0);
  if (sscanf(line, "%lf %lf %lf %lf", &delay_ms, &megabits, &loss_percent, &mtu) != 4) exit(2);
  dprintf(STDOUT_FILENO, "limited\n");
}

static void receive(int tap, struct direction *way) {
  static char buffer[1 << 17];
  for (ssize_t size; (size = read(tap, buffer, sizeof buffer)) > 0;) {
    bool is_full = way->end - way->first == QUEUE || way->busy_until > now() + 0.05;
    if (is_full || drand48() * 100 < loss_percent || (mtu && size - HEADERS > mtu)) continue;
    way->busy_until = fmax(way->busy_until, now()) + (megabits ? size * 8 / (megabits * 1e6) : 0);
    char *bytes = memcpy(malloc(size), buffer, size);
    way->queue[way->end++ % QUEUE] = (struct packet){bytes, size, way->busy_until + delay_ms / 2000};
  }
}

// Delivers the packets that are due, and returns the number of seconds until the next packet is due.
static double deliver(struct direction *way, int tap) {
  for (; way->first != way->end; way->first++) {
    struct packet *packet = &way->queue[way->first % QUEUE];
    double wait = packet->due - now();
    if (wait > 0) return wait;
    // A device that is down refuses the packet, which is then lost.
    (void)!write(tap, packet->bytes, packet->size);
    free(packet->bytes);
  }
  return INFINITY;
}

int main(int count, char **arguments) {
  if (count != 3 && count != 4) return 2;
  int near = create_tap(arguments[1]);
  if (count == 3 && unshare(CLONE_NEWNET)) fail("unshare");
  struct pollfd inputs[3] = {{near, POLLIN}, {create_tap(arguments[2]), POLLIN}, {STDIN_FILENO, POLLIN}};
  // Turn off stdin's buffering, because ppoll would not report a line that is already in the buffer.
  setvbuf(stdin, nullptr, _IONBF, 0);
  srand48(getpid());
  dprintf(STDOUT_FILENO, "ready\n");
  while (!((inputs[0].revents | inputs[1].revents) & POLLERR)) {
    if (inputs[2].revents) read_limits();
    double wait = 0.5;
    for (int i = 0; i < 2; i++) {
      if (inputs[i].revents & POLLIN) receive(inputs[i].fd, &directions[i]);
      wait = fmin(wait, deliver(&directions[i], inputs[1 - i].fd));
    }
    ppoll(inputs, 3, &(struct timespec){0, wait * 1e9}, nullptr);
  }
}
