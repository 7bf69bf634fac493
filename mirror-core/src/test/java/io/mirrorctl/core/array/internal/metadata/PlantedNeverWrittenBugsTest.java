package io.mirrorctl.core.array.internal.metadata;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Bugs that leave the never-written mark on a written array, with the tests that detect them. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedNeverWrittenBugsTest {
  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "blank1: the mark is removed only after the first write has started",
                "core/bitmap/PersistedBitmapSlot",
                "neverWritten = false; // The tag is in the page that holds the trace. writeTraces();",
                "writeTraces(); neverWritten = false;"),
            "noPowerCutLeavesBothDataAndTheMark",
            "data under the mark"),
        Arguments.of(
            PlantedBug.of(
                "blank2: the mark of one bitmap slot counts for all nodes",
                "core/format/NeverWrittenMark",
                "slot < area.slots()",
                "slot < 1"),
            "aWriteOnOneNodeVoidsTheMarkOnAllNodes",
            "a void mark"),
        Arguments.of(
            PlantedBug.of(
                "blank3: a degraded array keeps the mark",
                "core/array/internal/metadata/NeverWrittenCheck",
                "set.isComplete() &&",
                ""),
            "aReAddVoidsTheMark",
            "a void mark"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void eachBugIsDetectedByItsTest(PlantedBug bug, String test, String symptom) throws Exception {
    bug.assertFoundBy("core.array.internal.metadata.NeverWrittenMarkTest#" + test, symptom);
  }
}
