package io.mirrorctl.dlm.member;

import io.mirrorctl.dlm.member.MembershipRecordFormat.UnreadableRecordException;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import java.util.Optional;
import java.util.function.Consumer;

/**
 * This node's copy of the cluster-wide setting that determines whether fencing is required. If
 * fencing is required, a node is declared dead only after a fence agent or an operator confirms
 * that the node can no longer write. Changing the setting also rewrites the cluster's membership
 * record (the view). A node with an outdated copy of the setting therefore also has an outdated
 * view, and cannot commit a membership change.
 *
 * <p>Nodes that run the first release of mirrorctl ignore the fencing setting. A first-release node
 * waits for fencing only if it has a fence agent of its own. First-release nodes are listed in the
 * log and in the output of {@code mirrorctl nodes}.
 *
 * <p>Threading: confined to the event loop.
 */
final class FencingPolicy {

  private final Store store;
  private final FailStopEventLoop loop;
  private final Runnable onKnown;
  private final Consumer<String> onFailure;
  private Optional<StoreEntry> entry = Optional.empty();
  private boolean required;
  private boolean stale = true;
  private boolean reading;

  /**
   * Creates the policy. The setting is unknown until it has been read from the store.
   *
   * @param onKnown called whenever the setting becomes known
   * @param onFailure called with the reason if the entry cannot be used
   */
  FencingPolicy(Store store, FailStopEventLoop loop, Runnable onKnown, Consumer<String> onFailure) {
    this.store = store;
    this.loop = loop;
    this.onKnown = onKnown;
    this.onFailure = onFailure;
  }

  /**
   * Rereads the cluster's fencing setting from the store. Called when the setting might have
   * changed.
   */
  void refresh() {
    stale = true;
    if (!reading) {
      read();
    }
  }

  private void read() {
    reading = true;
    stale = false;
    loop.whenComplete(
        store.read(MembershipZnodes.FENCING),
        (found, failure) -> {
          reading = false;
          if (failure != null) {
            // The session has ended, which is reported separately.
            stale = true;
          } else if (stale) {
            read();
          } else {
            onRead(found);
          }
        });
  }

  private void onRead(Optional<StoreEntry> found) {
    try {
      required =
          found.isPresent()
              && FencingPolicyRecord.decode(MembershipZnodes.FENCING, found.get().data())
                  .required();
    } catch (UnreadableRecordException e) {
      stale = true;
      onFailure.accept(e.getMessage());
      return;
    }
    entry = found;
    onKnown.run();
  }

  boolean isKnown() {
    return !stale && !reading;
  }

  /**
   * Returns whether fencing is required. Until the setting has been read from the store, the result
   * is true.
   */
  boolean isRequired() {
    return !isKnown() || required;
  }

  /**
   * Returns the store operation that changes the setting. The operation must be part of a commit
   * that changes the view. Call this method only when the current setting is known.
   */
  StoreOp updateOp(boolean toRequired) {
    var data = new FencingPolicyRecord(toRequired).encode();
    return entry
        .<StoreOp>map(old -> new StoreOp.Put(MembershipZnodes.FENCING, data, old.version()))
        .orElseGet(
            () -> new StoreOp.Create(MembershipZnodes.FENCING, data, StoreOp.Lifetime.PERSISTENT));
  }
}
