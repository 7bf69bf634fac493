package io.mirrorctl.core.env;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class BuildIdentityTest {
  @Test
  void theTextHasAVersionAndACommit() {
    var build = new BuildIdentity("0.5.0+20261230061456.g94472b2d5abc.dirty");

    assertThat(build.version()).contains("0.5.0");
    assertThat(build.commit()).contains("94472b2d5abc");
    assertThat(build.isDirty()).isTrue();
    assertThat(new BuildIdentity("0.5.0").commit()).isEmpty();
    assertThat(BuildIdentity.UNKNOWN.version()).isEmpty();
  }

  @Test
  void buildsAreOrderedByVersionAndThenByCommit() {
    List<BuildIdentity> builds =
        Stream.of(
                "0.1.0-SNAPSHOT",
                "0.5.0+20261230061456.gff",
                "0.5.0+20261230061456.gff.dirty",
                "0.5.0+20261230061457.g00",
                "0.6.0-SNAPSHOT+20270101000000.g11",
                "0.6.0+20260101000000.g22",
                "0.10.0")
            .map(BuildIdentity::new)
            .toList();

    for (int i = 0; i < builds.size(); i++) {
      for (int j = 0; j < builds.size(); j++) {
        assertThat(builds.get(i).isOlderThan(builds.get(j)))
            .as("%s before %s", builds.get(i), builds.get(j))
            .isEqualTo(i < j);
      }
    }
  }

  @ParameterizedTest
  @CsvSource({
    "unknown, 0.5.0",
    "${project.version}, 0.5.0",
    "99999999999.0.0, 0.5.0",
    "0.5.0, 0.5.0+20261230061456.gff",
    "0.5.0+20261230061456.gff, 0.5.0+20261230061458.gff"
  })
  void someBuildsHaveNoOrder(String one, String other) {
    assertThat(new BuildIdentity(one).isOlderThan(new BuildIdentity(other))).isFalse();
    assertThat(new BuildIdentity(other).isOlderThan(new BuildIdentity(one))).isFalse();
  }
}
