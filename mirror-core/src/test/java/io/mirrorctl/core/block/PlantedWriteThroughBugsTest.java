package io.mirrorctl.core.block;

import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Plants bugs that each acknowledge a change that a power failure can lose. */
@PlantsBugs
class PlantedWriteThroughBugsTest {
  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "through-failed-flush: a change is acknowledged although its flush has failed",
                "core/block/SharedFlush",
                "flushed && losses",
                "losses"),
            "aChangeIsRepeatedDurablyIfItsFlushFails",
            "unflushed sectors of a write"),
        Arguments.of(
            PlantedBug.of(
                "through-reported-loss: a write trusts its flush after another user was told of a loss",
                "core/block/SharedFlush",
                "losses == waiter.lossesBefore()",
                "true"),
            "aWriteIsUnfinishedIfAnotherUserWasToldOfALoss",
            "a write that may be lost"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void eachBugIsDetectedByItsTest(PlantedBug bug, String test, String symptom) throws Exception {
    bug.assertFoundBy("core.block.WriteThroughDeviceTest#" + test, symptom);
  }
}
