package io.mirrorctl.core;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayException.Option;
import io.mirrorctl.core.array.ArrayException.Remedy;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;

class ApiOptionNamesTest {
  private final ApiOptionNames names = new ApiOptionNames(Map.of(Option.FORCE, "withForce"));

  @Test
  void anOfferSurvivesWrappingAndKeepsItsReasonAndRemedy() {
    ArrayException refusal =
        ArrayException.refused("use --force or --run, or mirrorctl add vol b --force")
            .offering(Option.FORCE, Option.RUN)
            .withRemedy(Remedy.OPERATOR)
            .after(List.of("b is missing"))
            .about("vol");

    ArrayException explained = names.explain(refusal);

    assertThat(explained)
        .hasMessage("vol: b is missing; use withForce or --run, or mirrorctl add vol b --force");
    assertThat(explained.reason()).isEqualTo(ArrayException.Reason.PROTECTED);
    assertThat(ArrayException.remedyOf(explained)).isEqualTo(Remedy.OPERATOR);
  }

  @Test
  void aFlagInTheTextIsNoOffer() {
    ArrayException failure = ArrayException.failed("/disks/a --force is too small");

    assertThat(names.explain(failure)).isSameAs(failure);
  }
}
