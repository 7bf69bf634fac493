package io.mirrorctl.cluster;

import com.google.common.primitives.Longs;
import java.util.Optional;
import java.util.UUID;

/**
 * A vote on an array's in-sync disks, as it is stored in ZooKeeper.
 *
 * @param incarnation the incarnation of the voting node. A witness instead repeats the highest
 *     incarnation that it has found in the votes of the nodes
 * @param copy the stored form of the voter's {@link LocalInSyncCopy}; empty if it has none
 */
record InSyncVote(long incarnation, String copy) {
  /** The collection that holds the votes of the nodes. */
  static final String OF_NODES = "in-sync-votes";

  /** The collection that holds the votes of the witnesses. */
  static final String OF_WITNESSES = "in-sync-witnesses";

  /** Returns the name of a vote within its collection. */
  static String name(UUID array, String voter) {
    return array + "." + voter;
  }

  String encode() {
    return incarnation + "\n" + copy;
  }

  static Optional<InSyncVote> decode(String text) {
    int end = text.indexOf('\n');
    return Optional.ofNullable(Longs.tryParse(text.substring(0, Math.max(0, end))))
        .map(incarnation -> new InSyncVote(incarnation, text.substring(end + 1)));
  }
}
