package io.mirrorctl.core.array;

import com.google.common.base.Ticker;
import io.mirrorctl.core.format.MemberMetadata;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.TimeUnit;

/**
 * Fails members that are {@linkplain io.mirrorctl.core.block.BlockDevice#trouble known to be gone},
 * also while no client uses the array. It does so only while another in-sync member is well: that
 * member has to record the loss. So an idle array outlasts an outage of all its disk servers.
 *
 * <p>A disk without a connection is not read. The read would fail it much later, when the other
 * members may be away too.
 *
 * <p>Threading: one look after another.
 */
final class TroubledMembers {
  private final MemberChanges members;
  private final DiskWatch watch;
  private final Ticker ticker;

  /** Since when members have had no connection while another was well. */
  private Map<Member, Long> away = Map.of();

  TroubledMembers(MemberChanges members, DiskWatch watch, Ticker ticker) {
    this.members = members;
    this.watch = watch;
    this.ticker = ticker;
  }

  void look() {
    Map<Member, Long> before = away;
    away = new HashMap<>();
    for (Leg leg : members.current().receiving()) {
      Member member = leg.member();
      Optional<String> trouble = member.device().trouble();
      if (trouble.isEmpty() || !members.isAnyWellBut(member)) {
        continue;
      }
      if (!member.device().isConnected()) {
        long now = ticker.read();
        long since = before.getOrDefault(member, now);
        away.put(member, since);
        if (now - since >= watch.limitNanos()) {
          long seconds = TimeUnit.NANOSECONDS.toSeconds(watch.limitNanos());
          var _ =
              members.silent(
                  member.device(), "no answer for %d s; %s".formatted(seconds, trouble.get()));
        }
      } else {
        Legs.attempt(leg, one -> MemberMetadata.readSuperblock(one.member().device()))
            .ifPresent(members::condemn);
      }
    }
  }
}
