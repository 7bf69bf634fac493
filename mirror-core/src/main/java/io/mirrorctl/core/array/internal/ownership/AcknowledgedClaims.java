package io.mirrorctl.core.array.internal.ownership;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.core.format.OwnershipRecord;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;

/**
 * The ownership record of this node that each member has acknowledged last. These records show
 * whether the node is {@linkplain ClusterPort#reportStranded stranded}, even if it has no clients.
 *
 * <p>Threading: any thread.
 */
final class AcknowledgedClaims {
  /** The time by which the rules for lost paths and slow disks have had their effect. */
  private static final long STRANDED_AFTER_MILLIS = Timeouts.NODE_REQUEST.toMillis();

  private record Acknowledged(OwnershipRecord claim, long millis) {}

  private final Map<Member, Acknowledged> byMember = new ConcurrentHashMap<>();
  private final Env env;

  AcknowledgedClaims(Env env) {
    this.env = env;
  }

  void add(Member member, OwnershipRecord claim) {
    byMember.put(member, new Acknowledged(claim, env.millis()));
  }

  /**
   * Records that the member still serves reads. A full or write-protected disk rejects the writes
   * of a joining node too, so making way would only end the reads of this node's clients.
   */
  void onRead(Member member) {
    byMember.computeIfPresent(member, (_, last) -> new Acknowledged(last.claim(), env.millis()));
  }

  /** Returns the last records on the in-sync members, or nothing if one has responded recently. */
  ImmutableMap<UUID, OwnershipRecord> ifStranded(MemberSet set) {
    byMember.keySet().removeIf(member -> set.find(member).isEmpty());
    var claims = ImmutableMap.<UUID, OwnershipRecord>builder();
    for (MirrorLeg leg : set.inSync()) {
      Acknowledged last = byMember.get(leg.member());
      if (last != null) {
        if (env.millis() - last.millis() < STRANDED_AFTER_MILLIS) {
          return ImmutableMap.of();
        }
        claims.put(leg.member().uuid(), last.claim());
      }
    }
    return claims.buildKeepingLast();
  }
}
