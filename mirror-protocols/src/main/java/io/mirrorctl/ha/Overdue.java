package io.mirrorctl.ha;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockTable;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.Owner;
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
 * Puts heads out of the cluster that keep a LUN's gate from this one for too long. The time counts
 * on from one change to the next, as initiators ask again. It begins anew when a node comes or
 * goes, since I/O is held then, and may wait for what the dead had.
 *
 * <p>Threading: one thread waits at a time; {@link #viewChanged} from anywhere.
 */
final class Overdue {
  private static final System.Logger LOG = System.getLogger(Overdue.class.getName());

  private static final long LIMIT = TimeUnit.SECONDS.toNanos(35);

  /** A head that has not asked for this long no longer counts as waiting. */
  private static final long PAUSE = TimeUnit.SECONDS.toNanos(10);

  private final HeadGates gates;
  private final Env env;
  private long begun;
  private long ended;
  private long waited;
  private volatile boolean changed;

  Overdue(HeadGates gates) {
    this.gates = gates;
    this.env = gates.env();
    this.ended = env.ticker().read();
  }

  void viewChanged() {
    changed = true;
  }

  /** The gate is waited for from now on; returns when {@link #eject} is due, by the ticker. */
  long begin() {
    begun = env.ticker().read();
    if (changed || begun - ended > PAUSE) {
      waited = 0;
      changed = false;
    }
    return begun + LIMIT - waited;
  }

  /** Not any more. */
  void end(boolean granted) {
    ended = env.ticker().read();
    waited = granted ? 0 : waited + ended - begun;
  }

  /** Ejects those whose modes are in the way of this one, unless the cluster is not at rest. */
  void eject(String resource, LockMode wanted) throws IOException {
    if (changed || !isAtRest()) {
      changed = true;
      return;
    }
    Lockspace heads = gates.lockspace();
    LockTable table = Await.done(heads.table(), "who keeps " + resource);
    List<Owner> inTheWay =
        table.resources().stream()
            .filter(one -> one.name().equals(resource))
            .flatMap(one -> one.held().stream())
            .filter(held -> !held.mode().isCompatibleWith(wanted))
            .map(LockTable.Held::owner)
            .filter(owner -> owner.slot() != heads.slot())
            .toList();
    for (Owner owner : inTheWay) {
      if (table.view().slots().get(owner.slot()) instanceof SlotState.Member(int node, long life)
          && life == owner.incarnation()) {
        eject(new Incarnation(node, life), resource);
      }
    }
    changed = true; // the next one gets as long
  }

  private void eject(Incarnation victim, String resource) throws IOException {
    String reason = "it has kept %s from other heads for too long".formatted(resource);
    ServiceResult result =
        Await.done(
            gates.membership().eject(victim, Membership.Vouch.NO, reason), "ejecting " + victim);
    LOG.log(Level.WARNING, "{0} is ejected, as {1}: {2}", victim, reason, result.text());
  }

  /** Whether no death is being waited for, and no I/O held. */
  private boolean isAtRest() throws IOException {
    Diagnostics now = Await.done(gates.membership().diagnostics(), "who is there");
    return now.cluster().stage() == Stage.STABLE
        && now.peers().stream().allMatch(peer -> peer.waiting().isEmpty());
  }
}
