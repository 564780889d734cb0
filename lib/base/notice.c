/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

#include <config.h>

#include "base/notice.h"

static const struct {
  const char *name;
  GLogLevelFlags level;
  const char *id;
} kinds[NOTICE_KINDS] = {
  [NOTICE_LEG_IN_SYNC] = { "leg-in-sync", G_LOG_LEVEL_MESSAGE,
    "5d02159cd18c44aba5e9b05c3cd8a15d" },
  [NOTICE_LEG_RECOVERING] = { "leg-recovering", G_LOG_LEVEL_MESSAGE,
    "3589f96e4aeb48cb9036ee117e0aa9ec" },
  [NOTICE_LEG_PROGRESS] = { "leg-progress", G_LOG_LEVEL_INFO,
    "6a0b7486a2c3416c87bae9d28329ddba" },
  [NOTICE_LEG_USED] = { "leg-used", G_LOG_LEVEL_MESSAGE,
    "090be3bc79e141ecae623ad6ae0c1c23" },
  [NOTICE_LEG_OUT_OF_SYNC] = { "leg-out-of-sync", G_LOG_LEVEL_WARNING,
    "b1789db0a65b44608d81da03e44b9e3c" },
  [NOTICE_LEG_FAILED] = { "leg-failed", G_LOG_LEVEL_WARNING,
    "09dfde71fe5f43e19c792857d211202e" },
  [NOTICE_LEG_FAILED_BY_USER] = { "leg-failed-by-user", G_LOG_LEVEL_MESSAGE,
    "1c4d0eee0a8f4f42bb5472d493dae330" },
  [NOTICE_LEG_STUCK] = { "leg-stuck", G_LOG_LEVEL_WARNING,
    "9438d911a25241bf9fd4d11ada12b080" },
  [NOTICE_LEG_CHANGED] = { "leg-changed", G_LOG_LEVEL_WARNING,
    "0a84f04940814b92a2481078b639d12d" },
  [NOTICE_LEG_REPAIRED] = { "leg-repaired", G_LOG_LEVEL_WARNING,
    "425af7a78bce42f0be633b4ae153068b" },
  [NOTICE_LEG_MOVED] = { "leg-moved", G_LOG_LEVEL_MESSAGE,
    "4499b3a20b124212bcd8eb530eb51313" },
  [NOTICE_LEG_REMOVED] = { "leg-removed", G_LOG_LEVEL_MESSAGE,
    "c2607b87f6f64ee3a96fced66edc5971" },
  [NOTICE_SPLIT_BRAIN] = { "split-brain", G_LOG_LEVEL_WARNING,
    "957609355dde4a40ba5414fcdf1826a5" },
  [NOTICE_WRITES_LOST] = { "writes-lost", G_LOG_LEVEL_WARNING,
    "d12a9b40142041ccbd186f42c8dc4777" },
  [NOTICE_WRITES_REFUSED] = { "writes-refused", G_LOG_LEVEL_WARNING,
    "52680cd7973f4280bc279c85aec80b8b" },
  [NOTICE_WRITES_RESUMED] = { "writes-resumed", G_LOG_LEVEL_MESSAGE,
    "2f3b6c752b244eaa89b1a99e937e31f2" },
  [NOTICE_LOG_COPY_FAILED] = { "log-copy-failed", G_LOG_LEVEL_WARNING,
    "2d620ccf37ee4c13bbe727617f352b0c" },
  [NOTICE_MEMBER_FENCED] = { "member-fenced", G_LOG_LEVEL_MESSAGE,
    "918500527f60438dacc2721ff2de5b12" },
  [NOTICE_LOG_COPY_DAMAGED] = { "log-copy-damaged", G_LOG_LEVEL_WARNING,
    "2b6c94267e034a5bb9f03b84aaef87f4" },
  [NOTICE_LOG_COPY_USED] = { "log-copy-used", G_LOG_LEVEL_MESSAGE,
    "65bada7fec8043c1957d7431ce84f9d7" },
  [NOTICE_LOG_LOST] = { "log-lost", G_LOG_LEVEL_WARNING,
    "afd30a9a27ec477f9cb2996f36c6cb58" },
  [NOTICE_LOG_BACK] = { "log-back", G_LOG_LEVEL_MESSAGE,
    "6bc1b0c70402481dafd444debc10730a" },
  [NOTICE_RECOVERY_PAUSED] = { "recovery-paused", G_LOG_LEVEL_MESSAGE,
    "fb7ee0b26f2044babfd90606feb4d86b" },
  [NOTICE_RECOVERY_RESUMED] = { "recovery-resumed", G_LOG_LEVEL_MESSAGE,
    "d7a8edf4d46b4cc4bbfdb434d010ffa0" },
  [NOTICE_VOLUME_GROWN] = { "volume-grown", G_LOG_LEVEL_MESSAGE,
    "c1224d5fa62d48d1b5006c92581000d4" },
  [NOTICE_SCRUB_BEGUN] = { "scrub-begun", G_LOG_LEVEL_MESSAGE,
    "b65297b0c0754aa4b48c11486816eb35" },
  [NOTICE_SCRUB_DIFFERENCE] = { "scrub-difference", G_LOG_LEVEL_WARNING,
    "bc10125c51b546ff9109477a5eff0f8c" },
  [NOTICE_SCRUB_ENDED] = { "scrub-ended", G_LOG_LEVEL_MESSAGE,
    "bfb9f45c51874c939e07db54b47fad6d" },
  [NOTICE_LEG_WRONG] = { "leg-wrong", G_LOG_LEVEL_WARNING,
    "4b8c83a7171c4fb89be3243449db28cd" },
  [NOTICE_DATA_LOST] = { "data-lost", G_LOG_LEVEL_WARNING,
    "9d68be29683e41b6810302ab7f58fcbb" },
  [NOTICE_SUMS_COMPLETE] = { "checksums-complete", G_LOG_LEVEL_MESSAGE,
    "d8e0c116a24f42cab2d568222281f278" },
  [NOTICE_SUMS_COPY_FAILED] = { "checksum-copy-failed", G_LOG_LEVEL_WARNING,
    "7e6380038f434c56a39eb9a84dc76aa2" },
  [NOTICE_SUMS_COPY_USED] = { "checksum-copy-used", G_LOG_LEVEL_MESSAGE,
    "2fa1404029c14078948263e30df28f0a" },
  [NOTICE_SUMS_LOST] = { "checksums-lost", G_LOG_LEVEL_WARNING,
    "5627a3fce4a542409895701e09509fc8" },
  [NOTICE_LEG_UNREACHABLE] = { "leg-unreachable", G_LOG_LEVEL_WARNING,
    "ef0465b5f33943f8a3206d6666b29ff2" },
  [NOTICE_LEG_REACHABLE] = { "leg-reachable", G_LOG_LEVEL_MESSAGE,
    "1a7d486fba674d2a80da72ad4c9eca95" },
  [NOTICE_LEG_HANGING] = { "leg-hanging", G_LOG_LEVEL_WARNING,
    "a9fefa8757784ea289015a008b8ba8d6" },
  [NOTICE_LEG_SLOW] = { "leg-slow", G_LOG_LEVEL_WARNING,
    "5d19b687edf044fc9915ce2a35ed44c6" },
  [NOTICE_LEG_UNRELIABLE] = { "leg-unreliable", G_LOG_LEVEL_WARNING,
    "47ea87bf48ca496d937318ec23980e7b" },
  [NOTICE_NO_FLUSH] = { "no-flush", G_LOG_LEVEL_WARNING,
    "eb87426280c74947a4e6bd2b1427a7b0" },
  [NOTICE_REPLACE_STUCK] = { "replace-stuck", G_LOG_LEVEL_WARNING,
    "bf1db09113334a0caaf0c5763101e4e9" },
  [NOTICE_LOG_COPY_UNREACHABLE] = { "log-copy-unreachable", G_LOG_LEVEL_WARNING,
    "617057aa5d5248659c8a36e300b7a246" },
  [NOTICE_LOG_COPY_REACHABLE] = { "log-copy-reachable", G_LOG_LEVEL_MESSAGE,
    "73978fa6545040739589440792a984c8" },
  [NOTICE_DAMAGE_LISTED] = { "damage-listed", G_LOG_LEVEL_WARNING,
    "9ebc5f680c044d799085d125c9348740" },
  [NOTICE_HEALTH_CHANGED] = { "health-changed", G_LOG_LEVEL_MESSAGE,
    "df495ab293934783b59fa9b9a84d3e9c" },
  [NOTICE_DATA_CHOSEN] = { "data-chosen", G_LOG_LEVEL_MESSAGE,
    "c00c8218422b461dbf70f8ca7d55585d" },
  [NOTICE_DATA_UNVERIFIED] = { "data-unverified", G_LOG_LEVEL_MESSAGE,
    "7028778c8134451fa17a2198aa64208a" },
  [NOTICE_SPARE_USED] = { "spare-used", G_LOG_LEVEL_WARNING,
    "f729408f875c40f9b3a02efb85fd5cf0" },
  [NOTICE_BACKUP_DONE] = { "backup-done", G_LOG_LEVEL_INFO,
    "2da71c10236c42dd9c841e2a1f11003c" },
  [NOTICE_BACKUP_FAILED] = { "backup-failed", G_LOG_LEVEL_WARNING,
    "4d70488fda60474594f92f99923b3585" },
  [NOTICE_SPACE_LOW] = { "space-low", G_LOG_LEVEL_WARNING,
    "e66cb1be830e4388a012cfe7c02ff847" },
  [NOTICE_SPACE_ENOUGH] = { "space-enough", G_LOG_LEVEL_MESSAGE,
    "33977fc7372a48cda51004d02ad776d2" },
  [NOTICE_NO_TAKEOVER] = { "no-takeover", G_LOG_LEVEL_WARNING,
    "05434816e8904e058028cf04fff40124" },
  [NOTICE_TAKEOVER_POSSIBLE] = { "takeover-possible", G_LOG_LEVEL_MESSAGE,
    "a03def98a7a04cf89365a725746815d5" },
  [NOTICE_LABEL_DAMAGED] = { "label-damaged", G_LOG_LEVEL_WARNING,
    "f5fd835e976444f087edd272de30a7a4" },
  [NOTICE_LABEL_REPAIRED] = { "label-repaired", G_LOG_LEVEL_WARNING,
    "b590db5932774165bd945104d98be5a7" },
  [NOTICE_SPARE_UNUSABLE] = { "spare-unusable", G_LOG_LEVEL_WARNING,
    "1b0a7d1c632648d0bbf9f288972eb342" },
  [NOTICE_SPARE_USABLE] = { "spare-usable", G_LOG_LEVEL_MESSAGE,
    "b3212b69e48341fc9e4821b9fd328fde" },
  [NOTICE_STATE_UNWRITABLE] = { "state-unwritable", G_LOG_LEVEL_WARNING,
    "193c4285963f4e11a33bfec379c25fa2" },
  [NOTICE_STATE_WRITTEN] = { "state-written", G_LOG_LEVEL_MESSAGE,
    "6725939438714ee3a1fec6bc93973920" },
  [NOTICE_DEVICE_FAILED] = { "device-failed", G_LOG_LEVEL_WARNING,
    "45c56a51494b4e8680368cf517ee57e8" },
  [NOTICE_DEVICE_MISUSED] = { "device-misused", G_LOG_LEVEL_WARNING,
    "50878bf2e97a44638b811bbc26b6a1d5" },
  [NOTICE_DEVICE_OK] = { "device-ok", G_LOG_LEVEL_MESSAGE,
    "759dddc55238471c8162d1ecc853539c" },
  [NOTICE_BACKUP_FAILED_AGAIN] = { "backup-failed-again", G_LOG_LEVEL_MESSAGE,
    "4f94fce3259747078b0d48bc0805df92" },
  [NOTICE_BACKUP_PRUNED] = { "backup-pruned", G_LOG_LEVEL_MESSAGE,
    "b76147432d214f59b41e90223d83251d" },
  [NOTICE_BACKUP_DAMAGED] = { "backup-damaged", G_LOG_LEVEL_WARNING,
    "2bde2167d72f488a91d77560c0ee7ced" },
  [NOTICE_SCHEDULE_WARNING] = { "schedule-warning", G_LOG_LEVEL_WARNING,
    "509bd18c9c4845b5aced4cf7b27fbeb0" },
  [NOTICE_SNAPSHOT_DONE] = { "snapshot-done", G_LOG_LEVEL_MESSAGE,
    "417f4b08ef974b439a38c2f53487abab" },
  [NOTICE_SNAPSHOT_FAILED] = { "snapshot-failed", G_LOG_LEVEL_WARNING,
    "d0c1f0417b0c48829e8886aae334a425" },
  [NOTICE_SNAPSHOT_DELETED] = { "snapshot-deleted", G_LOG_LEVEL_MESSAGE,
    "0feca9eeff2c43aba9328a721441776b" },
  [NOTICE_SNAPSHOT_DEGRADED] = { "snapshot-degraded", G_LOG_LEVEL_WARNING,
    "c5a8b6f3e64b42cf8804380fe62cfe8c" },
  [NOTICE_SNAPSHOT_OK] = { "snapshot-ok", G_LOG_LEVEL_MESSAGE,
    "962377e9eba7492da99b968329fada35" },
  [NOTICE_ROLLED_BACK] = { "rolled-back", G_LOG_LEVEL_MESSAGE,
    "3964204cf3fb4435814109687b34955e" },
  [NOTICE_REBUILD_STARTED] = { "rebuild-started", G_LOG_LEVEL_WARNING,
    "d0eaa29c691343969f66448395f60146" },
  [NOTICE_REBUILD_BLOCKED] = { "rebuild-blocked", G_LOG_LEVEL_WARNING,
    "d359e9042d574c85b8d23e0273eae935" },
  [NOTICE_MACHINE_MOVED] = { "machine-moved", G_LOG_LEVEL_MESSAGE,
    "660e16467c834d728d18ad159e87b8dd" },
};

const char *
notice_name (enum notice_kind kind)
{
  return kinds[kind].name;
}

GLogLevelFlags
notice_level (enum notice_kind kind)
{
  return kinds[kind].level;
}

const char *
notice_id (enum notice_kind kind)
{
  return kinds[kind].id;
}

void
notice_tell (const struct notice_sink *sink, const struct notice *notice)
{
  if (sink->fn != NULL)
    sink->fn (sink->context, notice);
  else if (!notice->unlogged)
    g_log (G_LOG_DOMAIN, notice_level (notice->kind), "%s", notice->message);
}

void
notice (const struct notice_sink *sink, enum notice_kind kind, int leg, const char *name,
        const char *fmt, ...)
{
  g_autofree char *message = NULL;
  va_list args;

  va_start (args, fmt);
  message = g_strdup_vprintf (fmt, args);
  va_end (args);
  notice_tell (sink, &(struct notice) {
    .kind = kind, .leg = leg, .name = name, .message = message,
  });
}
