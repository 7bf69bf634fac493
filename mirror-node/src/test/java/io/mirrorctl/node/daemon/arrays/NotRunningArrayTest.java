package io.mirrorctl.node.daemon.arrays;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cluster.reconcile.ArrayReconciler;
import io.mirrorctl.cluster.reconcile.ArrayState;
import io.mirrorctl.cluster.reconcile.ArrayState.StartFailure;
import io.mirrorctl.cluster.reconcile.DesiredArray;
import io.mirrorctl.cluster.reconcile.DesiredArray.Source;
import io.mirrorctl.node.daemon.arrays.NotRunningArray.Cause;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;

class NotRunningArrayTest {
  @Test
  void onlyTheFirstStartOfANewVolumeIsPlannedWork() {
    var failure = Optional.of(new StartFailure(new IOException("no pool"), Optional.empty()));

    assertThat(causeOf(Source.VOLUME, Optional.empty(), false)).isEqualTo(Cause.STARTING);
    assertThat(causeOf(Source.VOLUME, failure, false)).isEqualTo(Cause.NEVER_IN_USE);
    assertThat(causeOf(Source.VOLUME, Optional.empty(), true)).isEqualTo(Cause.NEVER_IN_USE);
    assertThat(causeOf(Source.REMEMBERED, Optional.empty(), false)).isEqualTo(Cause.NEVER_IN_USE);
  }

  private static Cause causeOf(Source source, Optional<StartFailure> failure, boolean isBooting) {
    var settings = new DesiredArray.Settings(false, false);
    var array = new DesiredArray("db", source, Optional.empty(), List.of(), settings);
    var entry =
        new ArrayReconciler.Entry<RunningArray>(
            "db", Optional.of(array), new ArrayState.Waiting<>(failure));
    return NotRunningArray.of(entry, isBooting, 0).orElseThrow().cause();
  }
}
