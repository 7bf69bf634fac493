package io.mirrorctl.tiers;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.ArrayList;
import java.util.List;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.core.LauncherConfig;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/** Runs the nested examples with JUnit. Maven ignores nested classes. */
class RepetitionSelectorTest {
  private static final List<String> ALWAYS = List.of("original()", "0", "1");

  static class Example {
    static IntStream sizes() {
      return IntStream.range(0, 30);
    }

    @Test
    void original() {}

    @Repetition(of = "original")
    @Test
    void again() {}

    @RepetitionsAfter(2)
    @ParameterizedTest(name = "{0}")
    @MethodSource("sizes")
    void sized(int size) {}
  }

  static class Uncovered {
    void helper() {}

    @Tag(RepetitionSelector.LONG_TIER)
    @Test
    void rare() {}

    @Repetition(of = "missing")
    @Test
    void ofNothing() {}

    @Repetition(of = "helper")
    @Test
    void ofNoTest() {}

    @Repetition(of = "rare")
    @Test
    void ofALongTest() {}

    @Repetition(of = "ofNothing")
    @Test
    void ofARepetition() {}

    @RepetitionsAfter(0)
    @ParameterizedTest
    @MethodSource("io.mirrorctl.tiers.RepetitionSelectorTest$Example#sizes")
    void keepingNothing(int size) {}
  }

  @Test
  void everyShardRunsTheOriginalsAndEachRepetitionRunsInOneShard() {
    List<String> repetitions = new ArrayList<>();
    for (String shard : List.of("1/3", "2/3", "3/3")) {
      List<String> passed = passed(Example.class, shard, "");
      assertThat(passed).containsAll(ALWAYS);
      passed.stream().filter(test -> !ALWAYS.contains(test)).forEach(repetitions::add);
    }

    assertThat(repetitions).hasSize(29).doesNotHaveDuplicates().contains("again()");
    assertThat(passed(Example.class, Shard.EVERYTHING, "")).hasSize(32);
  }

  @Test
  void theSaltChoosesTheShare() {
    assertThat(passed(Example.class, "1/3", "a"))
        .isEqualTo(passed(Example.class, "1/3", "a"))
        .isNotEqualTo(passed(Example.class, "1/3", "b"));
  }

  @Test
  void aRepetitionFailsUnlessItsOriginalAlwaysRuns() {
    assertThat(passed(Uncovered.class, Shard.EVERYTHING, "")).containsExactly("rare()");
  }

  private static List<String> passed(Class<?> type, String shard, String salt) {
    List<String> passed = new ArrayList<>();
    LauncherFactory.create(
            LauncherConfig.builder().enableTestExecutionListenerAutoRegistration(false).build())
        .execute(
            LauncherDiscoveryRequestBuilder.request()
                .selectors(DiscoverySelectors.selectClass(type))
                .configurationParameter(Shard.REPETITIONS, shard)
                .configurationParameter("test.salt", salt)
                .build(),
            new TestExecutionListener() {
              @Override
              public void executionFinished(TestIdentifier test, TestExecutionResult result) {
                if (test.isTest() && result.getStatus() == TestExecutionResult.Status.SUCCESSFUL) {
                  passed.add(test.getDisplayName());
                }
              }
            });
    return passed;
  }
}
