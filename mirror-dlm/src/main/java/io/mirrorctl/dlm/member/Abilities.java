package io.mirrorctl.dlm.member;

import io.mirrorctl.dlm.member.RecordText.UnreadableRecordException;
import io.mirrorctl.dlm.store.Entry;
import io.mirrorctl.dlm.store.Store;
import java.util.concurrent.CompletableFuture;

/** What the release of a member can do, as the member announces in its entry. */
public final class Abilities {
  private Abilities() {}

  /** Whether the member can read the message Cut. False if it has no readable entry. */
  public static CompletableFuture<Boolean> knowsCut(Store store, Incarnation member) {
    String path = MembershipZnodes.node(member);
    return store.read(path).thenApply(entry -> entry.filter(e -> knowsCut(path, e)).isPresent());
  }

  private static boolean knowsCut(String path, Entry entry) {
    try {
      return MemberRecord.decode(path, entry.data()).knowsCut();
    } catch (UnreadableRecordException e) {
      return false;
    }
  }
}
