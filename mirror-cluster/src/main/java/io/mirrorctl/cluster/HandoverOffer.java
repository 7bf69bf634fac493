package io.mirrorctl.cluster;

import static com.google.common.collect.ImmutableList.toImmutableList;

import com.google.common.base.Splitter;
import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.format.OwnershipRecord;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;

/**
 * The offer of a stranded node to give up an array; see {@link StrandedNodeHandover}.
 *
 * @param claims the ownership records that the in-sync members have acknowledged last
 * @param accepted whether a joining node has found one of these records on its disks
 */
record HandoverOffer(ImmutableList<Claim> claims, boolean accepted) {
  private static final String HEADER = "mirrorctl-handover 1";
  private static final String ACCEPTED = "accepted";

  /** The fields that identify one write of an ownership record to one disk. */
  record Claim(UUID disk, long incarnation, long counter, long writtenMillis) {
    static Claim of(UUID disk, OwnershipRecord record) {
      return new Claim(
          disk, record.owner().incarnation(), record.counter(), record.writtenMillis());
    }

    /**
     * Returns whether a record that was read from a disk is this one, or a later one whose reply
     * was lost. The counter alone is not enough, because it restarts with the array.
     */
    boolean isProvedBy(Claim found) {
      return found.disk.equals(disk)
          && found.incarnation == incarnation
          && found.counter >= counter
          && found.writtenMillis >= writtenMillis;
    }
  }

  static HandoverOffer of(Map<UUID, OwnershipRecord> lastClaims) {
    return new HandoverOffer(
        lastClaims.entrySet().stream()
            .map(last -> Claim.of(last.getKey(), last.getValue()))
            .collect(toImmutableList()),
        false);
  }

  HandoverOffer accept() {
    return new HandoverOffer(claims, true);
  }

  /** Returns whether a record that was read from a disk shows that the disk is a current copy. */
  boolean isProvedBy(Claim found) {
    return claims.stream().anyMatch(claim -> claim.isProvedBy(found));
  }

  String encode() {
    var text = new StringBuilder(HEADER);
    for (Claim claim : claims) {
      text.append(
          "\nclaim %s %s %s %s"
              .formatted(
                  claim.disk(), claim.incarnation(), claim.counter(), claim.writtenMillis()));
    }
    return text.append(accepted ? "\n" + ACCEPTED : "").toString();
  }

  /** Returns the offer in a record, or empty if the text is damaged or has an unknown version. */
  static Optional<HandoverOffer> decode(String text) {
    List<String> lines = text.lines().toList();
    if (lines.isEmpty() || !lines.getFirst().equals(HEADER)) {
      return Optional.empty();
    }
    boolean accepted = lines.getLast().equals(ACCEPTED);
    var claims = ImmutableList.<Claim>builder();
    for (String line : lines.subList(1, lines.size() - (accepted ? 1 : 0))) {
      List<String> words = Splitter.on(' ').splitToList(line);
      if (words.size() != 5 || !words.getFirst().equals("claim")) {
        return Optional.empty();
      }
      try {
        claims.add(
            new Claim(
                UUID.fromString(words.get(1)),
                Long.parseLong(words.get(2)),
                Long.parseLong(words.get(3)),
                Long.parseLong(words.get(4))));
      } catch (IllegalArgumentException e) {
        return Optional.empty();
      }
    }
    return Optional.of(new HandoverOffer(claims.build(), accepted));
  }
}
