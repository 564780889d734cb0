/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* Leg servers, the network, and the devices on it: see takeover.h.
 *
 * A request travels, is done in one step or refused, and its answer travels back.  Either way may take long, and waits
 * while the cable is cut.  A request whose connection has been given up may still arrive, at any time.
 */

#include <config.h>

#include <errno.h>
#include <string.h>

#include <glib.h>

#include "base/memory.h"
#include "dm-log/log-format.h"
#include "block-device/file/guard.h"
#include "takeover.h"

#define SECTOR DM_IO_SECTOR_SIZE
#define MAX_MESSAGES 512
#define PROBE_NSEC (NSEC_PER_SEC / 2)

struct export {
  char name[8];
  unsigned int machine;
  sim_value *values;            /* of a leg: one for each sector */
  unsigned char **blocks;       /* of a copy: NULL is zeroes */
  uint32_t sectors;
  struct term highest;
  uint64_t pass;
  uint64_t down_until;
  sim_value *durable;           /* of a leg: what a power cut leaves at least */
  uint64_t replica, mark;       /* its label */
  uint32_t cache;
};

/* A call of dm_io. */
struct call {
  struct dm_io_request request;
  unsigned int pending;
  unsigned long errors;
  uint64_t begun;
};

struct message {
  struct link *link;            /* NULL: nobody waits for the answer any more */
  struct call *call;
  unsigned int region;
  const struct server *sender;
  struct export *export;
  uint64_t pass;
  enum dm_io_op op;
  bool fua;
  uint32_t sector, count;
  void *data;                   /* of a write: a copy, for a leg of the values only */
  uint64_t covers;              /* of a flush: link->changes */
  bool answered;
  int error;
  uint64_t due, deadline;
};

struct sim_rng sim_media;
__thread bool bdev_examining;

static struct export exports[MAX_EXPORTS], images[MAX_EXPORTS];
static unsigned int num_exports, num_copies, late;
static uint64_t cut_until[MAX_MACHINES][MAX_MACHINES], next_probe;
static struct message messages[MAX_MESSAGES];
static unsigned int num_messages;

void
net_init (unsigned int machines, unsigned int legs, bool with_places)
{
  struct export *e;

  memset (cut_until, 0, sizeof cut_until);
  memset (images, 0, sizeof images);
  late = 0;
  num_copies = machines;
  num_messages = next_probe = 0;
  bdev_examining = false;
  for (num_exports = 0; num_exports < machines + legs; num_exports++) {
    e = &exports[num_exports];
    *e = (struct export) { .machine = num_exports % machines, .pass = 1, .sectors = SECTORS, .replica = 1, .mark = 1,
                           .cache = 1 };
    g_snprintf (e->name, sizeof e->name, "/%s%u", num_exports < machines ? "log" : "leg", e->machine);
    if (num_exports >= machines) {
      e->values = g_new0 (sim_value, SECTORS);
      e->durable = g_new0 (sim_value, SECTORS);
    }
    else {
      e->sectors = (with_places ? dm_log_new_copy_sectors : dm_log_copy_sectors) (SECTORS, DM_LOG_MIN_CHUNK);
      e->blocks = g_new0 (unsigned char *, e->sectors / LOG_BLOCK_SECTORS);
    }
  }
}

void
net_set_late (unsigned int late_ones)
{
  late = late_ones;
}

const char *
net_name (unsigned int export)
{
  return exports[export].name;
}

int
net_find_difference (void)
{
  const struct export *last = &exports[num_exports - 1], *e;
  int i;

  for (e = exports; e < last; e++)
    for (i = 0; e->values != NULL && i < SECTORS; i++)
      if (e->values[i] != last->values[i])
        return i;
  return -1;
}

/*----------------------------------------------------------------------
 * Leg servers
 */

static void
read_export (const struct message *m, unsigned char *data)
{
  const struct export *e = m->export;
  uint32_t i;

  memset (data, 0, m->count * SECTOR);
  for (i = m->sector; i < m->sector + m->count; i++, data += SECTOR)
    if (e->values != NULL)
      memcpy (data, &e->values[i], sizeof (sim_value));
    else if (e->blocks[i / LOG_BLOCK_SECTORS] != NULL && i % LOG_BLOCK_SECTORS == 0)
      memcpy (data, e->blocks[i / LOG_BLOCK_SECTORS], LOG_BLOCK);
}

static void
write_export (const struct message *m)
{
  struct export *e = m->export;
  unsigned char **block;
  uint32_t i;

  for (i = 0; e->values != NULL && i < m->count; i++)
    e->values[m->sector + i] = m->data != NULL ? ((sim_value *) m->data)[i] : 0;
  for (i = 0; e->blocks != NULL && i < m->count / LOG_BLOCK_SECTORS; i++) {
    block = &e->blocks[m->sector / LOG_BLOCK_SECTORS + i];
    if (*block == NULL)
      *block = g_malloc (LOG_BLOCK);
    memcpy (*block, (char *) m->data + i * LOG_BLOCK, LOG_BLOCK);
  }
}

static void
serve (struct message *m)
{
  m->answered = true;
  if (m->pass != 0 && m->pass != m->export->pass) {
    m->error = ESHUTDOWN;
    if (m->op == DM_IO_WRITE)
      sim_count (term_supersedes (&m->export->highest, &m->sender->claim.term) ? OLD_MESSAGE_REFUSED :
                 OWN_MESSAGE_REFUSED);
  }
  else if (m->op == DM_IO_WRITE || m->op == DM_IO_WRITE_ZEROES)
    write_export (m);
  else if (m->op == DM_IO_READ && m->link != NULL)
    read_export (m, m->call->request.mem.ptr.vm);
  if (m->error == 0 && m->export->values != NULL && (m->op == DM_IO_FLUSH || m->fua))
    memcpy (m->export->durable, m->export->values, SECTORS * sizeof (sim_value));
  sim_trace ("%s: op %d of %u+%u from server %u: %d", m->export->name, m->op, m->sector, m->count, m->sender->number,
             m->error);
}

static void
report (struct link *l)
{
  const struct server *s;
  const struct link *other;

  l->report = (struct term_report) { .term = l->export->highest };
  for (s = servers; s < servers + num_servers; s++) {
    other = s->alive ? s->links[l->export - exports] : NULL;
    l->report.in_use = l->report.in_use || (other != NULL && other->connected && other->pass == l->export->pass);
  }
}

/*----------------------------------------------------------------------
 * Connections
 */

static uint64_t
reachable_at (const struct server *s, const struct export *e)
{
  return MAX (cut_until[s->machine][e->machine], e->down_until);
}

static bool
is_reachable (const struct link *l)
{
  return reachable_at (l->server, l->export) <= sim_now;
}

static void
take_label (struct link *l)
{
  l->bdev.replica = l->export->replica;
  l->bdev.mark = l->export->mark;
  l->bdev.has_met_other = false;
}

/* As in nbd-replica.c. */
static bool
meets_other (struct link *l)
{
  l->bdev.has_met_other = l->export->replica != l->bdev.replica || l->export->mark < l->bdev.mark;
  l->bdev.failed = l->bdev.failed || l->bdev.has_met_other;
  return l->bdev.has_met_other;
}

static void
welcome (struct block_device *bdev, bool overwrite)
{
  if (bdev->has_met_other)
    take_label ((struct link *) bdev);
}

static int
set_mark (struct block_device *bdev, struct replica_mark wanted)
{
  const uint64_t mark = wanted.number;
  const struct link *l = (struct link *) bdev;

  sim_yield ();
  if (!l->connected || !is_reachable (l) || l->pass != l->export->pass || l->cache != l->export->cache)
    return -ESTALE;
  if (mark != 0)
    bdev->mark = l->export->mark = mark;
  return 0;
}

/* Servers have no guards. */
struct guard_deputy *
guard_set_deputy (struct guard_deputy *deputy)
{
  return NULL;
}

static const struct bdev_ops ops = { .welcome = welcome, .set_mark = set_mark };

/* With the server's term.  False if the leg server does not obey that. */
static bool
connect_link (struct link *l)
{
  struct term term = term_of_claim (&l->server->claim);
  struct export *e = l->export;

  term.count = ++l->server->count;
  if (term_judge (&term, &e->highest) == TERM_RAISE) {
    e->highest = term;
    e->pass++;
  }
  report (l);
  l->connected = !term_supersedes (&e->highest, &term);
  if (!l->connected)
    return false;
  l->bdev.outbid = false;
  l->pass = e->pass;
  l->bdev.failed = l->bdev.failed || (l->bdev.has_old_changes && l->cache != e->cache);
  l->cache = e->cache;
  l->heard_at = sim_now;
  sim_trace ("server %u: %s is connected", l->server->number, e->name);
  return true;
}

void
net_meet_rival (struct link *l)
{
  const bool is_voter = l->export->blocks != NULL;

  if (!term_outbids (&l->export->highest, &l->server->claim))
    return;
  sim_trace ("server %u: %s obeys another", l->server->number, l->export->name);
  l->bdev.outbid = l->bdev.failed = true;
  log_rivals_note (&l->server->rivals, l->export->highest.number, is_voter);
  if (is_voter && l->server->serving_since == 0)
    net_end_server (l->server);
}

static void
end_part (struct call *call, unsigned int region, int error)
{
  if (call->request.results != NULL)
    call->request.results[region] = (struct dm_io_result) { error, sim_now - call->begun + 1 };
  call->errors |= (unsigned long) (error != 0) << region;
  if (--call->pending > 0)
    return;
  if (call->request.fn == NULL)
    sim_wake (call, true);
  else {
    call->request.fn (call->errors, call->request.context);
    g_free (call);
  }
}

static void
remove_message (struct message *m)
{
  g_free (m->data);
  *m = messages[--num_messages];
}

/* Nobody waits for the answer any more.  Half of the requests are lost. */
static void
abandon (struct message *m)
{
  m->link = NULL;
  if (m->answered || sim_chance (&sim_media, 50))
    m->op = DM_IO_FLUSH;
  else if (sim_chance (&sim_media, 50))
    m->due = sim_now + sim_below (&sim_media, 8000) * (NSEC_PER_SEC / 1000);
}

static void
give_up (struct link *l, int error)
{
  struct message *m;

  sim_trace ("server %u: %s is lost", l->server->number, l->export->name);
  l->connected = l->bdev.returned = false;
  l->bdev.offline = true;
  l->bdev.failed = l->bdev.failed || l->changes != l->flushed;
  for (m = messages; m < messages + num_messages; m++)
    if (m->link == l) {
      l->bdev.failed = l->bdev.failed || m->op != DM_IO_READ;
      end_part (m->call, m->region, error);
      abandon (m);
    }
}

void
net_end_server (struct server *s)
{
  struct message *m;

  sim_trace ("server %u ends", s->number);
  s->alive = false;
  for (m = messages; m < messages + num_messages; m++)
    if (m->sender == s && m->link != NULL)
      abandon (m);
  sim_kill (s);
}

static void
shut_out (struct link *l)
{
  net_meet_rival (l);
  if (l->server->alive)
    give_up (l, ENOTCONN);
}

/* What the owner thread of a device does by itself: probes, and connecting again. */
static void
look_after (struct link *l)
{
  if (l->connected && is_reachable (l)) {
    l->heard_at = sim_now;
    if (l->pass == l->export->pass)
      l->bdev.heard_at = sim_now;
    else if (l->claimed)
      shut_out (l);
  }
  else if (l->connected && sim_now - l->heard_at > TIMEOUT)
    give_up (l, ETIMEDOUT);
  else if (!l->connected && l->claimed && is_reachable (l) && (!l->bdev.failed || l->reviving) && !meets_other (l)) {
    if (!connect_link (l))
      net_meet_rival (l);
    else if (!l->bdev.failed) {
      l->bdev.returned = l->bdev.check_return;
      l->bdev.offline = l->bdev.check_return;
    }
  }
}

void
sim_devices_update (void)
{
  struct server *s;
  unsigned int i;

  if (sim_now < next_probe)
    return;
  next_probe = sim_now + PROBE_NSEC;
  for (s = servers; s < servers + num_servers; s++)
    for (i = 0; i < num_exports && s->alive && s->stopped_until <= sim_now; i++)
      if (s->links[i] != NULL)
        look_after (s->links[i]);
}

void
net_cut (unsigned int a, unsigned int b, uint64_t until)
{
  if (a != b)
    cut_until[a][b] = cut_until[b][a] = until;
}

/* What is on its way there is lost with the connections. */
void
net_kill_leg_servers (unsigned int machine, uint64_t until)
{
  struct message *m;
  struct server *s;
  unsigned int i;

  for (i = 0; i < num_exports; i++) {
    if (exports[i].machine != machine)
      continue;
    exports[i].down_until = until;
    exports[i].cache++;
    for (s = servers; s < servers + num_servers; s++)
      if (s->alive && s->links[i] != NULL && s->links[i]->connected)
        give_up (s->links[i], ENOTCONN);
    for (m = messages; m < messages + num_messages; m++)
      if (m->export == &exports[i])
        m->op = DM_IO_FLUSH;
  }
}

void
net_lose_caches (unsigned int machine)
{
  for (struct export *e = exports; e < exports + num_exports; e++)
    for (unsigned int i = 0; e->machine == machine && e->values != NULL && i < SECTORS; i++)
      if (e->values[i] != e->durable[i])
        e->values[i] = e->durable[i] = sim_chance (&sim_media, 70) ? e->durable[i] : e->values[i];
}

void
net_blank (unsigned int machine)
{
  for (struct export *e = exports; e < exports + num_exports; e++) {
    if (e->machine != machine)
      continue;
    e->highest = (struct term) { 0 };
    e->replica++;
    e->mark = 1;
    if (e->values != NULL) {
      memset (e->values, 0, SECTORS * sizeof (sim_value));
      memset (e->durable, 0, SECTORS * sizeof (sim_value));
    }
    else
      memset (e->blocks, 0, e->sectors / LOG_BLOCK_SECTORS * sizeof *e->blocks);
  }
}

static void *
duplicate (const void *data, size_t size)
{
  return data != NULL ? memcpy (g_malloc (size), data, size) : NULL;
}

void
net_take_image (unsigned int machine)
{
  for (unsigned int i = 0; i < num_exports; i++) {
    const unsigned int n = exports[i].sectors / LOG_BLOCK_SECTORS;
    struct export *e = &images[i];

    if (exports[i].machine != machine)
      continue;
    *e = exports[i];
    e->values = duplicate (exports[i].durable, SECTORS * sizeof (sim_value));
    e->durable = duplicate (exports[i].durable, SECTORS * sizeof (sim_value));
    e->blocks = duplicate (e->blocks, n * sizeof *e->blocks);
    for (unsigned int k = 0; e->blocks != NULL && k < n; k++)
      e->blocks[k] = duplicate (e->blocks[k], LOG_BLOCK);
  }
}

void
net_roll_back (void)
{
  for (unsigned int i = 0; i < num_exports; i++)
    if (images[i].sectors != 0) {
      images[i].pass = exports[i].pass + 1;
      images[i].cache = exports[i].cache;
      images[i].down_until = exports[i].down_until;
      exports[i] = images[i];
    }
}

void
net_heal (void)
{
  unsigned int i;

  memset (cut_until, 0, sizeof cut_until);
  for (i = 0; i < num_exports; i++)
    exports[i].down_until = 0;
  late = 0;
}

void
net_await_running (struct server *s)
{
  while (s->stopped_until > sim_now)
    sim_sleep (s->stopped_until - sim_now);
}

/* The time of a handshake.  False if it fails. */
static bool
reach (struct server *s, const struct export *e)
{
  sim_sleep (reachable_at (s, e) > sim_now ? sim_below (&sim_media, 2) * TIMEOUT : sim_below (&sim_media, 20000));
  net_await_running (s);
  return reachable_at (s, e) <= sim_now;
}

bool
net_open (struct server *s, unsigned int export)
{
  struct export *e = &exports[export];
  struct link *l;

  if (!reach (s, e))
    return false;
  l = s->links[export] = g_new0 (struct link, 1);
  *l = (struct link) { .server = s, .export = e, .connected = true, .heard_at = sim_now, .cache = e->cache };
  l->bdev = (struct block_device) {
    .name = e->name, .size = (uint64_t) e->sectors * SECTOR, .block_size = SECTOR, .read_only = true,
    .leg_server = &l->report, .ops = &ops,
  };
  take_label (l);
  report (l);
  return true;
}

void
net_close (struct server *s, unsigned int export)
{
  s->links[export] = NULL;
}

/*----------------------------------------------------------------------
 * Requests
 */

static uint64_t
travel (void)
{
  return sim_now + (sim_below (&sim_media, 1000) < late ? sim_below (&sim_media, 4000) * (NSEC_PER_SEC / 1000) : 0);
}

static int
connection_error (const struct link *l)
{
  if (l->bdev.failed)
    return l->bdev.offline ? ENOTCONN : EIO;
  return l->bdev.offline && !(l->bdev.returned && bdev_examining) ? ENOTCONN : 0;
}

static void *
copy_data (const struct export *e, const unsigned char *data, uint32_t count)
{
  sim_value *values;
  uint32_t i;

  if (e->values == NULL)
    return memcpy (g_malloc (count * SECTOR), data, count * SECTOR);
  values = g_new (sim_value, count);
  for (i = 0; i < count; i++)
    memcpy (&values[i], data + i * SECTOR, sizeof *values);
  return values;
}

static void
send_part (struct call *call, unsigned int region, const struct io_region *where)
{
  const struct dm_io_request *r = &call->request;
  struct link *l = (struct link *) where->bdev;
  int error = r->op != DM_IO_READ && l->bdev.read_only ? EROFS : connection_error (l);

  if (error != 0) {
    end_part (call, region, error);
    return;
  }
  if (num_messages == MAX_MESSAGES)
    sim_fail ("too many messages");
  messages[num_messages++] = (struct message) {
    .link = l, .call = call, .region = region, .sender = l->server, .export = l->export, .pass = l->pass,
    .op = r->op, .fua = r->flags & DM_IO_FUA, .sector = where->sector, .count = where->count,
    .data = r->op == DM_IO_WRITE ? copy_data (l->export, r->mem.ptr.vm, where->count) : NULL,
    .covers = l->changes, .due = travel (), .deadline = sim_now + TIMEOUT,
  };
}

static void
send_all (struct call *call, const struct dm_io_request *request, unsigned int n, const struct io_region *where)
{
  unsigned int i;

  net_await_running (((struct link *) where->bdev)->server);
  *call = (struct call) { .request = *request, .pending = n, .begun = sim_now };
  for (i = 0; i < n; i++)
    send_part (call, i, &where[i]);
}

int
dm_io (const struct dm_io_request *request, unsigned int n, const struct io_region *where, unsigned long *error_bits)
{
  struct call call;

  if (request->fn != NULL) {
    send_all (g_new (struct call, 1), request, n, where);
    return 0;
  }
  send_all (&call, request, n, where);
  while (call.pending > 0)
    sim_block (&call, SIM_NEVER, "I/O");
  if (error_bits != NULL)
    *error_bits = call.errors;
  return call.errors == 0 ? 0 : -EIO;
}

static bool
erases_copy (const struct message *m)
{
  return m->export->blocks != NULL && m->op == DM_IO_WRITE && m->sector == 0 &&
    memory_is_zero (m->data, LOG_BLOCK);
}

static void
receive (struct message *m)
{
  struct link *l = m->link;

  if (m->error != 0) {
    shut_out (l);
    return;
  }
  if (l->server->erasures_left > 0 && erases_copy (m) && --l->server->erasures_left == 0) {
    sim_count (DIED_ERASING);
    net_end_server (l->server);
    return;
  }
  l->bdev.heard_at = MAX (l->bdev.heard_at, m->deadline - TIMEOUT);
  if (m->op == DM_IO_FLUSH) {
    l->flushed = MAX (l->flushed, m->covers);
    l->bdev.has_old_changes = false;
  }
  else
    l->changes += m->op != DM_IO_READ && !m->fua;
  end_part (m->call, m->region, 0);
  remove_message (m);
}

/* When something happens to a message next. */
static uint64_t
next_step (const struct message *m)
{
  uint64_t at = MAX (m->due, reachable_at (m->sender, m->export)), stopped = m->sender->stopped_until;

  if (m->link == NULL)
    return m->answered || m->op == DM_IO_FLUSH ? 0 : at;
  return MIN (m->answered ? MAX (at, stopped) : at, MAX (m->deadline, stopped));
}

static void
step (struct message *m)
{
  if (m->link == NULL) {
    if (!m->answered && m->op != DM_IO_FLUSH)
      serve (m);
    remove_message (m);
  }
  else if (MAX (m->due, reachable_at (m->sender, m->export)) > sim_now)
    give_up (m->link, ETIMEDOUT);
  else if (m->answered)
    receive (m);
  else {
    serve (m);
    m->due = travel ();
  }
}

unsigned int
sim_io_pending (void)
{
  return num_messages;
}

uint64_t
sim_io_step (void)
{
  unsigned int first = sim_below (&sim_schedule, num_messages), i;
  uint64_t next = SIM_NEVER, at;

  for (i = 0; i < num_messages; i++) {
    at = next_step (&messages[(first + i) % num_messages]);
    if (at <= sim_now) {
      step (&messages[(first + i) % num_messages]);
      return 0;
    }
    next = MIN (next, at);
  }
  return next;
}

/*----------------------------------------------------------------------
 * Devices
 */

int
bdev_claim (struct block_device *bdev, const struct term_claim *claim, char **error)
{
  struct link *l = (struct link *) bdev;
  bool reached = reach (l->server, l->export) && !meets_other (l);

  oracle_claim (l->server, num_copies);
  if (!reached || !connect_link (l)) {
    *error = g_strdup (reached ? "another has taken it" : "it cannot be reached");
    return reached ? -EBUSY : -ETIMEDOUT;
  }
  l->claimed = true;
  bdev->read_only = bdev->offline = false;
  return 0;
}

int
bdev_revive (struct block_device *bdev)
{
  struct link *l = (struct link *) bdev;

  sim_yield ();
  l->reviving = bdev->failed && !l->connected;
  if (!l->connected)
    return -EAGAIN;
  if (bdev->failed)
    l->flushed = l->changes;
  bdev->failed = bdev->offline = bdev->returned = false;
  return 0;
}

/* An answer without a message: it would be wrong if the leg server refused it, or if it came late. */
int
bdev_extents (struct block_device *bdev, uint64_t offset, uint64_t length, struct bdev_extent *extents, int max)
{
  const struct link *l = (struct link *) bdev;
  const sim_value *values = l->export->values + offset / SECTOR;
  uint32_t n = 1;

  sim_yield ();
  if (connection_error (l) != 0 || !is_reachable (l) || l->pass != l->export->pass)
    return -ENOTCONN;
  while (n < length / SECTOR && (values[n] == 0) == (values[0] == 0))
    n++;
  *extents = (struct bdev_extent) { .length = n * SECTOR, .hole = values[0] == 0, .zero = values[0] == 0 };
  return 1;
}

unsigned int
dm_bdev_block_size (const struct block_device *bdev)
{
  return bdev->block_size;
}

const char *
dm_bdev_name (const struct block_device *bdev)
{
  return bdev->name;
}

/* What an NBD device does not have, or these histories do not need. */

void
bdev_glance (struct block_device *bdev, struct bdev_stamp *stamp)
{
  *stamp = (struct bdev_stamp) { .valid = false };
}

void
bdev_resume (struct block_device *bdev, struct bdev_stamp *stamp)
{
  bdev_glance (bdev, stamp);
}

int
bdev_stamp (struct block_device *bdev, struct bdev_stamp *stamp)
{
  bdev_glance (bdev, stamp);
  return 0;
}

int bdev_activate (struct block_device *bdev) { return 0; }
int bdev_release (struct block_device *bdev) { return -EOPNOTSUPP; }
bool bdev_is_locked_out (struct block_device *bdev) { return false; }
int bdev_reopen (struct block_device *bdev, char **error) { return 0; }
int bdev_touch (struct block_device *bdev) { return 0; }
bool bdev_touched (struct block_device *bdev, uint64_t date) { return false; }
bool bdev_shows_changes (const struct block_device *bdev) { return false; }
bool bdev_can_punch (struct block_device *bdev) { return false; }
enum bdev_place bdev_place (struct block_device *bdev) { return BDEV_IN_PLACE; }
int bdev_prefetch (struct block_device *bdev, uint64_t offset, uint64_t length) { return 0; }
bool bdev_uncache (struct block_device *bdev, uint64_t offset, uint64_t length) { return false; }
bool bdev_is_thick (struct block_device *bdev) { return false; }
uint64_t bdev_cache_id (struct block_device *bdev) { return ((struct link *) bdev)->cache; }
void bdev_flush_again (struct block_device *bdev) { }
