package io.mirrorctl.ha;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOwner;
import io.mirrorctl.dlm.lock.LockTable;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.member.Diagnostics;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.member.Membership;
import io.mirrorctl.dlm.member.ServiceResult;
import io.mirrorctl.dlm.member.Stage;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.List;
import java.util.concurrent.TimeUnit;

/**
 * A watchdog that ejects other heads from the cluster if they keep this head waiting too long for a
 * LUN's cluster lock (the gate). Because initiators retry their commands, the watchdog adds up the
 * waits of successive attempts to change the LUN record. The total is reset when a node joins or
 * leaves, because the lock holder is then not responsible for the delay. During a membership
 * change, the lock holder's I/O is suspended or might be waiting for a dead node's resources.
 *
 * <p>Threading: only one thread may wait at a time; {@link #onViewChange} may be called from any
 * thread.
 */
final class LunAdmissionWatchdog {
  private static final System.Logger LOG = System.getLogger(LunAdmissionWatchdog.class.getName());

  private static final long EJECT_TIMEOUT_NANOS = TimeUnit.SECONDS.toNanos(35);

  /**
   * The longest gap after which a wait for the lock is still added to the previous waits. After a
   * longer gap, the total waiting time restarts from zero.
   */
  private static final long IDLE_RESET_NANOS = TimeUnit.SECONDS.toNanos(10);

  private final IscsiHeadGroupMembership headGroup;
  private final Env env;
  private long waitStartedAt;
  private long waitEndedAt;
  private long waitedNanos;
  private volatile boolean resetPending;

  LunAdmissionWatchdog(IscsiHeadGroupMembership headGroup) {
    this.headGroup = headGroup;
    this.env = headGroup.env();
    this.waitEndedAt = env.ticker().read();
  }

  void onViewChange() {
    resetPending = true;
  }

  /**
   * Records that this head has started to wait for a LUN's cluster lock. Returns the ticker time at
   * which the caller should call {@link #eject} if it is still waiting.
   */
  long beginWait() {
    waitStartedAt = env.ticker().read();
    if (resetPending || waitStartedAt - waitEndedAt > IDLE_RESET_NANOS) {
      waitedNanos = 0;
      resetPending = false;
    }
    return waitStartedAt + EJECT_TIMEOUT_NANOS - waitedNanos;
  }

  /** Records that this head has stopped waiting for the lock. */
  void endWait(boolean granted) {
    waitEndedAt = env.ticker().read();
    waitedNanos = granted ? 0 : waitedNanos + waitEndedAt - waitStartedAt;
  }

  /**
   * Ejects the heads whose lock mode conflicts with the requested mode. Ejects no head unless the
   * cluster {@linkplain #isClusterStable is stable}.
   */
  void eject(String resource, LockMode wanted) throws IOException {
    if (resetPending || !isClusterStable()) {
      resetPending = true;
      return;
    }
    Lockspace heads = headGroup.lockspace();
    LockTable table = Await.uninterruptibly(heads.table(), "reading the holders of " + resource);
    List<LockOwner> blockers =
        table.resources().stream()
            .filter(one -> one.name().equals(resource))
            .flatMap(one -> one.held().stream())
            .filter(held -> !held.mode().isCompatibleWith(wanted))
            .map(LockTable.Held::owner)
            .filter(owner -> owner.slot() != heads.slot())
            .toList();
    for (LockOwner owner : blockers) {
      if (table.view().slots().get(owner.slot())
              instanceof SlotState.Member(int node, long incarnation)
          && incarnation == owner.incarnation()) {
        eject(new Incarnation(node, incarnation), resource);
      }
    }
    resetPending = true; // The next holder gets the full timeout.
  }

  private void eject(Incarnation victim, String resource) throws IOException {
    String reason = "it has blocked other heads from locking %s for too long".formatted(resource);
    ServiceResult result =
        Await.uninterruptibly(
            headGroup.membership().eject(victim, Membership.Vouch.NO, reason),
            "ejecting " + victim);
    LOG.log(Level.WARNING, "ejecting {0} because {1}: {2}", victim, reason, result.text());
  }

  /**
   * Returns whether the cluster is stable: no node's death is awaiting confirmation, and no I/O is
   * suspended.
   */
  private boolean isClusterStable() throws IOException {
    Diagnostics diagnostics =
        Await.uninterruptibly(
            headGroup.membership().diagnostics(), "reading the cluster membership");
    return diagnostics.cluster().stage() == Stage.STABLE
        && diagnostics.peers().stream().allMatch(peer -> peer.waiting().isEmpty());
  }
}
