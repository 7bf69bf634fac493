package io.mirrorctl.cluster;

import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.ClusterPort.RedoUse;
import io.mirrorctl.core.array.RefusedByPeerException;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.message.ClusterMessage.BitmapResize;
import io.mirrorctl.dlm.message.Delivery;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.time.Duration;
import java.util.BitSet;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.concurrent.locks.ReentrantLock;

/**
 * The component that coordinates an array's checksums with the other nodes; see
 * docs/protocols/checksums.md.
 *
 * <p>A setting in the array's lockspace prevents a node from joining if that node would write data
 * without updating the checksums. While the checksum configuration is being changed, the setting
 * prevents any node from joining. A node that joined at that time would miss the message that
 * proposes the change.
 *
 * <p>Threading: any thread except the event loop. All methods block.
 */
final class ClusterChecksumCoordinator {
  /**
   * The name of the lockspace setting for checksums. The setting is absent while the array has no
   * checksums.
   */
  static final String SETTING = "checksums";

  private static final Duration RETRY_INTERVAL = Duration.ofMillis(250);
  private static final int MAX_ATTEMPTS = 80;

  private final Lockspace lockspace;
  private final BitmapSlotLocks slots;
  private final ArrayTokenLock token;
  private final MemberChangeCoordinator changes;
  private final ArrayMessageHandler messageHandler;
  private final Env env;

  /**
   * Serializes updates of the lockspace setting. The array's {@code token} lock cannot serialize
   * them, because several local threads can share it.
   */
  private final ReentrantLock updateLock = new ReentrantLock();

  /** Whether this node is changing the checksum configuration; guarded by {@link #updateLock}. */
  private boolean changing;

  ClusterChecksumCoordinator(
      Lockspace lockspace,
      BitmapSlotLocks slots,
      ArrayTokenLock token,
      MemberChangeCoordinator changes,
      ArrayMessageHandler messageHandler,
      Env env) {
    this.lockspace = lockspace;
    this.slots = slots;
    this.token = token;
    this.changes = changes;
    this.messageHandler = messageHandler;
    this.env = env;
  }

  /**
   * Returns the lockspace setting that indicates to joining nodes whether the array has checksums.
   * The setting has a different value while the checksum configuration is being changed.
   */
  static Optional<String> setting(boolean enabled) {
    return DlmClusterCoordinator.settingValue(enabled ? RedoUse.KEPT : RedoUse.NONE);
  }

  /**
   * Declares to the cluster whether the array has checksums; implements {@link
   * ClusterPort#keepsChecksums}.
   */
  void declare(boolean enabled) throws IOException {
    if (!Await.uninterruptibly(
        lockspace.agree(SETTING, setting(enabled)), "checking the checksum setting")) {
      throw ArrayException.failed(
          "this node and the others disagree on whether the array has checksums; try again, and if that fails, stop the array on all nodes and assemble it again");
    }
  }

  /**
   * Asks the node in a slot which blocks it has written; implements {@link
   * ClusterPort#writtenBlocks}.
   */
  Optional<BitSet> writtenBlocks(int slot, long first, int count) throws IOException {
    try (ArrayTokenLock.Handle held = token.acquire()) {
      var written = new BitSet();
      for (int at = 0; at < count; ) {
        int queryBlocks = Math.min(count - at, ChecksumMessages.MAX_BLOCKS);
        Optional<ChecksumMessages.WrittenBlocksReply> reply =
            held.peerSlots().contains(slot)
                ? held.propose(ChecksumMessages.query(slot, first + at, queryBlocks))
                    .flatMap(refused -> ChecksumMessages.decodeReply(refused.reason()))
                : Optional.empty();
        if (reply.isEmpty()) {
          return Optional.empty();
        }
        int start = at + reply.get().unwritten();
        reply.get().mask().stream().forEach(bit -> written.set(start + bit));
        at = Math.min(at + queryBlocks, start + ChecksumMessages.MASK_BLOCKS);
      }
      return Optional.of(written);
    }
  }

  /**
   * Changes the checksum configuration once every node has prepared for the change; implements
   * {@link ClusterPort#changeChecksums}.
   */
  void change(long neededSectors, ClusterPort.Work work) throws IOException {
    for (int attempt = 1; !tryChange(neededSectors, work); attempt++) {
      if (attempt == MAX_ATTEMPTS) {
        throw ArrayException.failed(
            "checksums cannot be changed while another node is joining or leaving the array; try again");
      }
      try {
        env.sleep(RETRY_INTERVAL);
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
        throw new InterruptedIOException(
            "interrupted while waiting for another node to join or leave the array");
      }
    }
  }

  private boolean tryChange(long neededSectors, ClusterPort.Work work) throws IOException {
    try (ArrayTokenLock.Handle held = token.acquire()) {
      changes.recoverInterruptedChange(held);
      if (!allMembersListen(held)) {
        return false;
      }
      Optional<Delivery.Refused> refused = held.propose(ChecksumMessages.change(neededSectors));
      if (refused.isPresent()) {
        throw new RefusedByPeerException(refused.get().slot(), explain(refused.get().reason()));
      }
      ArrayControl array =
          messageHandler
              .control()
              .orElseThrow(() -> new IOException("the array is closed on this node"));
      try (Closeable _ = () -> updateSetting(array, false)) {
        updateSetting(array, true);
        if (!allMembersListen(held)) {
          return false;
        }
        work.run();
        return true;
      }
    }
  }

  /**
   * Returns whether a proposed change would reach every node in the lockspace. A node that has just
   * joined receives no proposals until it has acquired the {@code token} lock for the first time.
   */
  private boolean allMembersListen(ArrayTokenLock.Handle held) throws IOException {
    var _ = Await.uninterruptibly(lockspace.catchUp(), "reading the nodes of the array");
    return held.peerSlots().containsAll(slots.peerSlots());
  }

  private static String explain(String reason) {
    OptionalInt tooSmall = BitmapResize.tooSmall(reason);
    if (tooSmall.isPresent()) {
      return "member %d has no room for the checksums there; if the disk was enlarged, rescan it on that host"
          .formatted(tooSmall.getAsInt());
    }
    return ChecksumMessages.isUnrecognized(reason)
        ? "it runs an earlier release, which cannot follow a change of the checksums; upgrade it, or stop the array there first"
        : reason;
  }

  /**
   * Resets the lockspace's checksum setting to match the array after another node has died. The
   * dead node may have been halfway through changing the checksum configuration. The caller must
   * hold the array's {@code token} lock.
   */
  void restoreSetting(ArrayControl array) throws IOException {
    updateLock.lock();
    try {
      updateSetting(array, changing);
    } finally {
      updateLock.unlock();
    }
  }

  private void updateSetting(ArrayControl array, boolean isChanging) throws IOException {
    updateLock.lock();
    try {
      changing = isChanging;

      Optional<String> text =
          changing
              ? DlmClusterCoordinator.settingValue(RedoUse.CHANGING)
              : setting(array.checksums().isEnabled());
      if (!Await.uninterruptibly(
          lockspace.redefine(SETTING, text), "updating the checksum setting")) {
        throw new IOException("this node has left the array");
      }
    } finally {
      updateLock.unlock();
    }
  }
}
