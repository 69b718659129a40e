// A TCP proxy on loopback that adds to the round-trip time: delay NANOSECONDS [LISTEN_PORT TARGET_PORT]...
// Unlike netem, it needs neither root nor a kernel module.
//
// To save CPU time it works in cycles: read from all sockets, sleep, and write. Data that arrives during a sleep wakes
// nobody, and waits for one and a half sleeps on average. So a sleep is a third of the round trip, or half of it if the
// proxy was idle.

#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

constexpr int SOCKETS_MAX = 1024;
// Per socket and cycle, which allows gigabytes per second.
constexpr size_t BUFFER_BYTES = 1 << 20;

// Indexed by file descriptor.
static struct side {
    // Only a listener has a target port.
    int target_port;
    // The other socket of a proxied connection, or 0.
    int peer;
    // The bytes from `start` to `end` are not yet written to the peer.
    char *buffer;
    size_t start, end;
} sides[SOCKETS_MAX];
static int last_socket;
static int poller;

static struct sockaddr_in loopback(int port) {
    return (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
}

static void watch(int file, struct side side) {
    if (file >= SOCKETS_MAX) errx(1, "too many connections");
    struct epoll_event event = {.events = EPOLLIN, .data.fd = file};
    if (epoll_ctl(poller, EPOLL_CTL_ADD, file, &event) != 0) err(1, "epoll_ctl");
    setsockopt(file, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    side.buffer = malloc(BUFFER_BYTES);
    if (!side.buffer) err(1, "malloc");
    sides[file] = side;
    if (file > last_socket) last_socket = file;
}

static void listen_on(int port, int target_port) {
    struct sockaddr_in address = loopback(port);
    int listener = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    if (bind(listener, &address, sizeof address) != 0 || listen(listener, SOMAXCONN) != 0) err(1, "port %d", port);
    watch(listener, (struct side){.target_port = target_port});
}

static void accept_from(int listener) {
    int client = accept(listener, nullptr, nullptr);
    if (client < 0) return;
    struct sockaddr_in address = loopback(sides[listener].target_port);
    int server = socket(AF_INET, SOCK_STREAM, 0);
    if (connect(server, &address, sizeof address) != 0) {
        close(client);
        close(server);
        return;
    }
    watch(client, (struct side){.peer = server});
    watch(server, (struct side){.peer = client});
}

static void disconnect(int file) {
    int pair[] = {file, sides[file].peer};
    for (int index = 0; index < 2; index++) {
        free(sides[pair[index]].buffer);
        sides[pair[index]] = (struct side){};
        close(pair[index]);
    }
}

static void read_from(int file) {
    struct side *side = &sides[file];
    if (!side->peer || side->start < side->end) return;
    ssize_t bytes = recv(file, side->buffer, BUFFER_BYTES, MSG_DONTWAIT);
    if (bytes > 0) {
        side->start = 0;
        side->end = bytes;
    } else if (bytes == 0 || errno != EAGAIN) {
        disconnect(file);
    }
}

// Returns whether bytes remain.
static bool write_to_peer(int file) {
    struct side *side = &sides[file];
    if (side->start == side->end) return false;
    ssize_t bytes = send(side->peer, side->buffer + side->start, side->end - side->start, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (bytes >= 0) side->start += bytes;
    else if (errno != EAGAIN) disconnect(file);
    return side->start < side->end;
}

int main(int count, char **arguments) {
    if (count < 4 || count % 2 != 0) errx(2, "usage: delay NANOSECONDS [LISTEN_PORT TARGET_PORT]...");
    long round_trip_ns = atol(arguments[1]);
    prctl(PR_SET_TIMERSLACK, 1);
    // A network does not wait for a CPU. Without the privilege, busy CPUs add to the delay.
    setpriority(PRIO_PROCESS, 0, -10);
    poller = epoll_create1(0);
    for (int index = 2; index < count; index += 2) listen_on(atoi(arguments[index]), atoi(arguments[index + 1]));

    bool has_unwritten = false;
    for (;;) {
        struct epoll_event events[SOCKETS_MAX];
        int ready = epoll_wait(poller, events, SOCKETS_MAX, 0);
        bool is_idle = ready == 0 && !has_unwritten;
        if (is_idle) ready = epoll_wait(poller, events, SOCKETS_MAX, -1);
        for (int index = 0; index < ready; index++) {
            int file = events[index].data.fd;
            if (sides[file].target_port) accept_from(file);
            else read_from(file);
        }
        nanosleep(&(struct timespec){0, round_trip_ns / (is_idle ? 2 : 3)}, nullptr);
        has_unwritten = false;
        for (int file = 0; file <= last_socket; file++) has_unwritten |= write_to_peer(file);
    }
}
