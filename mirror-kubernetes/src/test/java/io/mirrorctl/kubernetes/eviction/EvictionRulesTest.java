package io.mirrorctl.kubernetes.eviction;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.fabric8.kubernetes.api.model.Pod;
import io.fabric8.kubernetes.api.model.PodBuilder;
import io.mirrorctl.nbd.failover.PodHolder;
import io.mirrorctl.nbd.failover.PodHolder.State;
import java.time.Instant;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class EvictionRulesTest {
  private static final Instant CREATED = Instant.parse("2027-01-01T00:00:00Z");

  private long nanos;
  private final HolderHistory history =
      new HolderHistory(
          new Ticker() {
            @Override
            public long read() {
              return nanos;
            }
          });

  @ParameterizedTest
  @CsvSource({
    "StatefulSet, true,  Running,   30, false, true",
    "ReplicaSet,  true,  Pending,   30, false, true",
    "StatefulSet, true,  Running,   29, false, false",
    "StatefulSet, true,  Running,    1, true,  true",
    "StatefulSet, true,  Failed,    30, true,  true",
    "Job,         true,  Succeeded, 30, false, false",
    "StatefulSet, false, Running,   30, false, false",
    "DaemonSet,   true,  Running,   30, true,  false",
    "Node,        true,  Running,   30, false, false"
  })
  void onlyAPodThatAControllerReplacesElsewhereIsMovable(
      String owner, boolean controls, String phase, int age, boolean deleted, boolean expected) {
    Pod pod =
        new PodBuilder()
            .withNewMetadata()
            .withCreationTimestamp(CREATED.toString())
            .withDeletionTimestamp(deleted ? CREATED.toString() : null)
            .addNewOwnerReference()
            .withKind(owner)
            .withController(controls)
            .endOwnerReference()
            .endMetadata()
            .withNewStatus()
            .withPhase(phase)
            .endStatus()
            .build();
    assertThat(EvictionRules.isMovable(pod, CREATED.plusSeconds(age))).isEqualTo(expected);

    pod.getMetadata().setAnnotations(Map.of(EvictionRules.OPT_OUT, "false"));
    assertThat(EvictionRules.isMovable(pod, CREATED.plusSeconds(age))).isFalse();
  }

  @ParameterizedTest
  @CsvSource({
    "h1, HELD,      true,  false",
    "h1, HELD,      false, false",
    "h1, SILENT,    true,  true",
    "h1, SHUT_DOWN, true,  true",
    "h2, SILENT,    true,  false",
    "h2, HELD,      false, true",
    ",   HELD,      true,  false",
    ",   HELD,      false, true"
  })
  void aHostKeepsItsPodsWhileItRenewsOrIsReady(
      String holder, State state, boolean isReady, boolean evicts) {
    Optional<PodHolder> lease =
        Optional.ofNullable(holder).map(one -> new PodHolder(one, state, 1));
    assertThat(EvictionRules.reason("vol", "h1", isReady, lease).isPresent()).isEqualTo(evicts);
  }

  @Test
  void aNewDriverJudgesOnlyHoldersThatItHasSeenRenew() {
    var seen = new UUID(0, 1);
    var unseen = new UUID(0, 2);
    var silent = new PodHolder("h1", State.SILENT, 8);
    history.observe(
        Map.of(
            seen, new PodHolder("h1", State.HELD, 7), unseen, new PodHolder("h1", State.HELD, 8)));
    history.observe(Map.of(seen, silent, unseen, silent));
    assertThat(history.lost()).containsOnlyKeys(seen);

    nanos = HolderHistory.STARTUP_GRACE.toNanos();
    assertThat(history.lost()).containsOnlyKeys(seen, unseen);
  }

  @Test
  void aVolumeThatStartsLateHasItsOwnGracePeriod() {
    var late = new UUID(0, 1);
    history.observe(Map.of());
    assertThat(history.mayJudge(late, false)).isFalse();

    nanos += 2 * HolderHistory.STARTUP_GRACE.toNanos();
    assertThat(history.mayJudge(late, true)).isFalse();
    assertThat(history.mayJudge(late, false)).isTrue();
    history.observe(Map.of(late, new PodHolder("h1", State.SILENT, 8)));
    nanos += HolderHistory.STARTUP_GRACE.toNanos() - 1;
    assertThat(history.lost()).isEmpty();

    nanos++;
    assertThat(history.lost()).containsOnlyKeys(late);
  }

  @Test
  void oneRenewalEndsTheGracePeriodOfANewVolume() {
    var created = new UUID(0, 1);
    history.observe(Map.of());
    nanos += HolderHistory.STARTUP_GRACE.toNanos();
    history.observe(Map.of(created, new PodHolder("h1", State.HELD, 1)));
    history.observe(Map.of(created, new PodHolder("h1", State.SILENT, 2)));
    assertThat(history.lost()).containsOnlyKeys(created);
  }
}
