package io.mirrorctl.core.array;

import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;

/**
 * Re-adds a member of a shared array that is failed for its silence and has answered since.
 *
 * <p>The member cannot simply stay. Other nodes may still have writes waiting for its server, and a
 * node that cannot follow a change then has to halt. A re-add is a proposal: such a node refuses it
 * without harm, and is asked again.
 *
 * <p>Threading: one attempt after another, on threads of {@link Env#io}.
 */
final class AutomaticReAdd {
  private static final System.Logger LOG = System.getLogger(AutomaticReAdd.class.getName());

  private static final Duration PAUSE = Duration.ofSeconds(1);

  /** Other nodes have connected again by then, if they can. */
  private static final Duration LIMIT = Duration.ofMinutes(1);

  private final Member member;
  private final Members disks;
  private final ArrayParts parts;
  private final Env env;
  private final long begunNanos;

  AutomaticReAdd(Member member, Members disks, ArrayParts parts) {
    this.member = member;
    this.disks = disks;
    this.parts = parts;
    this.env = parts.env();
    this.begunNanos = env.ticker().read();
  }

  /** Does not wait. */
  void begin() {
    env.ioWhenPossible(() -> {
      try {
        parts.members().awaitSettled();
        state().filter(MemberState.Faulty.class::isInstance).ifPresent(this::attempt);
      } catch (IOException e) {
        giveUp(e);
      }
    });
  }

  private Optional<MemberState> state() {
    return parts.members().current().find(member).map(Leg::state);
  }

  /** Whether the array ends here, or somebody else has dealt with the member. */
  private boolean isObsolete(MemberState failed) {
    return parts.watch().isClosing()
        || parts.gate().isClosed()
        || !state().equals(Optional.of(failed));
  }

  private void attempt(MemberState failed) {
    if (isObsolete(failed)) {
      return;
    }
    try {
      disks.reAdd(member.disk(), () -> isObsolete(failed));
    } catch (IOException e) {
      if (env.ticker().read() - begunNanos >= LIMIT.toNanos()) {
        giveUp(e);
        return;
      }
      Runnable next = () -> env.ioWhenPossible(() -> attempt(failed));
      Future<?> _ = env.timer().schedule(next, PAUSE.toNanos(), TimeUnit.NANOSECONDS);
    }
  }

  private void giveUp(IOException why) {
    LOG.log(
        Level.WARNING,
        "{0} is responding again, but was not re-added: {1}; use mirrorctl re-add",
        member,
        why.getMessage());
  }
}
