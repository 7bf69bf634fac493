package io.mirrorctl.dlm.message;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.message.SteppedCluster.Event;
import io.mirrorctl.dlm.message.SteppedCluster.Rules;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Explores every interleaving of the steps of three nodes. */
@Tag("slow")
class StateSearchTest {
  /** More steps than any path to a quiescent state has. */
  private static final int ALL = 1000;

  private static int states(Rules rules, int maxSteps, Event... events) {
    Set<Event> all = EnumSet.noneOf(Event.class);
    all.addAll(List.of(events));
    return new StateSearch(() -> new SteppedCluster(rules, all)).run(maxSteps);
  }

  @Test
  void invariantsHoldForAResyncWithAConcurrentWriteAndANodeDeath() {
    assertThat(states(Rules.PRODUCT, 10, Event.WRITE, Event.DEATH)).isGreaterThan(5_000);
  }

  @Test
  void invariantsHoldForAResyncWithAConcurrentProposal() {
    assertThat(states(Rules.PRODUCT, ALL, Event.PROPOSAL)).isGreaterThan(5_000);
  }

  /** {@code -Dsearch.steps=N} searches deeper. */
  @Test
  @Tag("nightly")
  void invariantsHoldWithAllEventsCombined() {
    int steps = Integer.getInteger("search.steps", 10);
    int states = states(Rules.PRODUCT, steps, Event.values());
    System.getLogger(StateSearchTest.class.getName())
        .log(System.Logger.Level.INFO, "{0} states within {1} steps", states, steps);
    assertThat(states).isGreaterThan(1000);
  }

  /** A11: the sender converts down to CR, and two receivers wait for each other. */
  @Test
  void theDeadlockOfTheFirstVersionIsFound() {
    var original =
        new Rules(
            state ->
                new SharedAckExchange(state, new MessageLockModePair(LockMode.CR, LockMode.EX)),
            true,
            true);
    assertThatThrownBy(() -> states(original, ALL)).hasStackTraceContaining("deadlock");
  }

  @Test
  void countingADeadNodeAsRespondedBeforeItsLeaseExpiresIsFound() {
    var ignoresLease = new Rules(PerReceiverAckExchange::new, false, true);
    assertThatThrownBy(() -> states(ignoresLease, ALL, Event.WRITE, Event.DEATH))
        .hasStackTraceContaining("goes on before");
  }

  @Test
  void aWindowThatIsAnnouncedAfterCopyingBeginsIsFound() {
    var late = new Rules(PerReceiverAckExchange::new, true, false);
    assertThatThrownBy(() -> states(late, ALL, Event.WRITE))
        .hasStackTraceContaining("n1 writes where n0 copies");
  }
}
