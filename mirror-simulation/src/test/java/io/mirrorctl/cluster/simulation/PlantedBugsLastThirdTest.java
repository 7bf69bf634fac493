package io.mirrorctl.cluster.simulation;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Plants the last third of the bugs of {@link PlantedBugsTest}. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedBugsLastThirdTest {
  static Stream<PlantedBug> bugs() {
    return PlantedBugsTest.third(2);
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void isFound(PlantedBug bug) throws Exception {
    PlantedBugsTest.assertFound(bug);
  }
}
