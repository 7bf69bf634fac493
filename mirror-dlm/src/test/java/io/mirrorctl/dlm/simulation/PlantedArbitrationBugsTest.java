package io.mirrorctl.dlm.simulation;

import static org.assertj.core.api.Assertions.assertThat;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import io.mirrorctl.core.Silent;
import io.mirrorctl.dlm.member.MemberLife;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantedClasses;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.function.BiFunction;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Lives in which nodes lose each other find what breaks the arbitration. */
@Tag("slow")
@ExtendWith(Silent.class)
class PlantedArbitrationBugsTest {
  private static final int SEEDS = 200;

  /**
   * A bug.
   *
   * @param name a word of what does not hold
   */
  private static PlantedBug bug(String name, String file, String right, String wrong) {
    return new PlantedBug(name, "", List.of(), Optional.empty()).with(file, right, wrong);
  }

  static List<PlantedBug> bugs() {
    return List.of(
        bug(
            "again",
            "dlm/member/Regroup",
            "now.arbitrate() && now.accusations().contains(new Accusation(of, by))",
            "now.arbitrate() && by.equals(of)"),
        bug(
            "report",
            "dlm/member/Regroup",
            "return now.accusedOf(kept(now, List.of(accusation), now.members()));",
            "return now;"),
        bug(
            "has lost",
            "dlm/member/ClusterMember",
            "Regroup.lostByAll(view) || Regroup.lostBy(view, membership.id())",
            "Regroup.lostByAll(view)"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void isFound(PlantedBug bug) throws Exception {
    assumeTrue(bug.isSought());
    BiFunction<String, Long, String> lives = new PlantedClasses(bug).lives(MemberLife.class);

    Optional<String> found =
        LongStream.range(0, SEEDS)
            .mapToObj(seed -> lives.apply(MemberLife.APART, seed))
            .filter(Objects::nonNull)
            .findFirst();

    assertThat(found).hasValueSatisfying(what -> assertThat(what).contains(bug.name()));
  }
}
