package io.mirrorctl.core.array.internal.membership;

import static io.mirrorctl.core.array.ClusteredArrayRig.awaitThat;
import static io.mirrorctl.core.array.ClusteredArrayRig.finish;
import static io.mirrorctl.core.array.ClusteredArrayRig.start;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayWait;
import java.io.IOException;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class MemberIoQuiesceGateTest {
  private final AtomicLong nanos = new AtomicLong();
  private final MemberIoQuiesceGate gate =
      new MemberIoQuiesceGate(
          new Ticker() {
            @Override
            public long read() {
              return nanos.get();
            }
          });

  private boolean isHeld(int requests, int inFlight, long millis) {
    return gate.currentPause().equals(Optional.of(new ArrayWait.Held(requests, inFlight, millis)));
  }

  @Test
  void aHoldReportsItsWaitersAndWhatItWaitsFor() throws IOException {
    assertThat(gate.currentPause()).isEmpty();
    gate.enter();
    var hold = start(gate::pause);
    awaitThat("the hold waits for the pass", () -> isHeld(0, 1, 0));
    nanos.addAndGet(TimeUnit.SECONDS.toNanos(2));
    var late =
        start(() -> {
          gate.enter();
          gate.exit();
        });
    awaitThat("one waits for the hold", () -> isHeld(1, 1, 2000));

    gate.exit();
    finish(hold);
    gate.pause();
    assertThat(isHeld(1, 0, 2000)).as("since the first hold: %s", gate.currentPause()).isTrue();
    gate.resume();
    gate.resume();
    finish(late);

    assertThat(gate.currentPause()).isEmpty();
  }
}
