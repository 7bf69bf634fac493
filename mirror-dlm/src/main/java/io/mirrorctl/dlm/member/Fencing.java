package io.mirrorctl.dlm.member;

import io.mirrorctl.dlm.member.RecordText.UnreadableRecordException;
import io.mirrorctl.dlm.store.Entry;
import io.mirrorctl.dlm.store.Op;
import io.mirrorctl.dlm.store.Store;
import java.util.Optional;
import java.util.function.Consumer;

/**
 * Whether the cluster requires fencing, as this node knows it: then no death is sure before a node
 * with a fence agent, or an operator, has said that the dead can write no more. The rule changes
 * only together with the view, so a node that commits a change of the view follows the newest rule.
 *
 * <p>Nodes of the first release do not know the rule: each waits for its own agent, and for none if
 * it has none. {@code mirrorctl nodes} and the log name them.
 *
 * <p>Threading: the loop.
 */
final class Fencing {

  private final Store store;
  private final OwnLoop loop;
  private final Runnable onKnown;
  private final Consumer<String> onBroken;
  private Optional<Entry> entry = Optional.empty();
  private boolean required;
  private boolean stale = true;
  private boolean reading;

  /**
   * @param onKnown called when the rule is known (again)
   * @param onBroken called with the reason if the entry cannot be used
   */
  Fencing(Store store, OwnLoop loop, Runnable onKnown, Consumer<String> onBroken) {
    this.store = store;
    this.loop = loop;
    this.onKnown = onKnown;
    this.onBroken = onBroken;
  }

  /** Somebody changed the entry, or may have. */
  void touched() {
    stale = true;
    if (!reading) {
      read();
    }
  }

  private void read() {
    reading = true;
    stale = false;
    loop.when(
        store.read(MembershipZnodes.FENCING),
        (found, failure) -> {
          reading = false;
          if (failure != null) {
            // the session is over, which is reported separately
            stale = true;
          } else if (stale) {
            read();
          } else {
            found(found);
          }
        });
  }

  private void found(Optional<Entry> found) {
    try {
      required =
          found.isPresent()
              && FencingRecord.decode(MembershipZnodes.FENCING, found.get().data()).required();
    } catch (UnreadableRecordException e) {
      stale = true;
      onBroken.accept(e.getMessage());
      return;
    }
    entry = found;
    onKnown.run();
  }

  boolean isKnown() {
    return !stale && !reading;
  }

  /** Also as long as that is not known. */
  boolean isRequired() {
    return !isKnown() || required;
  }

  /** Changes the rule, as a part of a commit that changes the view; only while it is known. */
  Op change(boolean toRequired) {
    var data = new FencingRecord(toRequired).encode();
    return entry
        .<Op>map(old -> new Op.Put(MembershipZnodes.FENCING, data, old.version()))
        .orElseGet(() -> new Op.Create(MembershipZnodes.FENCING, data, Op.Life.PERSISTENT));
  }
}
