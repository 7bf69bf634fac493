package io.mirrorctl.node.simulation;

import static io.mirrorctl.node.simulation.SimulatedVolumes.SIZE;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.volume.state.VolumeLimits;
import io.mirrorctl.volume.state.VolumeReport.StrayFile;
import io.mirrorctl.volume.state.VolumeReport.StrayKind;
import io.mirrorctl.volume.state.VolumeReport.WaitKind;
import io.mirrorctl.volume.state.VolumeRequest;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Tests the commands for volumes, their refusals, and the races between them. */
@SimulatesNodes
class VolumeCommandSimulationTest {
  static LongStream seeds() {
    return Seeds.of(36);
  }

  @Test
  void aRefusedCreateLeavesNothingBehind() {
    SimulatedVolumes world = SimulatedVolumes.cluster(Seeds.first(), 2);
    world.addPool("h2", "second");
    for (VolumeRequest request :
        List.of(
            VolumeRequest.of("../v", SIZE),
            VolumeRequest.of("", SIZE),
            VolumeRequest.of("v".repeat(32), SIZE),
            VolumeRequest.of("v", 0),
            VolumeRequest.of("v", Long.MAX_VALUE),
            VolumeRequest.of("v", 1L << 30),
            new VolumeRequest("v", SIZE, 0, 0, List.of(), false),
            new VolumeRequest("v", SIZE, 3, 0, List.of(), false),
            new VolumeRequest("v", SIZE, 2, 1000, List.of(), false),
            new VolumeRequest("v", SIZE, 2, 0, List.of("h1:p", "h1:p"), false),
            new VolumeRequest("v", SIZE, 2, 0, List.of("h1:p", "h9:p"), false))) {
      assertThatThrownBy(
              () -> world.execute(node -> node.volumes().create(request, false)), "%s", request)
          .isInstanceOf(ArrayException.class);
      assertThat(world.files()).isEmpty();
      assertThat(world.hasRecords()).isFalse();
    }
  }

  @Test
  void nodesThatStartAVolumeTogetherDoNotWaitForARegularRenewalOfAClaim() throws IOException {
    SimulatedVolumes world = SimulatedVolumes.cluster(Seeds.first(), 2);
    var _ = world.call(world.anyNode(), world.creating("v"));
    Duration start = world.simulation().time();
    world.awaitInSync("v");
    assertThat(world.simulation().time().minus(start)).isLessThan(Duration.ofSeconds(2));
  }

  @Tag("slow")
  @Test
  void volumesGoToTheEmptiestPoolsUpToTheLimit() throws IOException {
    SimulatedVolumes world = SimulatedVolumes.singleHost(Seeds.first(), 3);
    world.pool("h1:p2").setCapacity(1L << 29);
    assertThat(
            world
                .call(
                    world.anyNode(),
                    node -> node.volumes().create(VolumeRequest.of("v0", SIZE), true))
                .pools())
        .containsExactly("h1:p1", "h1:p3");
    assertThat(world.hasRecords()).isFalse();
    for (int volume = 0; volume < VolumeLimits.MAX_VOLUMES; volume++) {
      assertThat(world.call(world.anyNode(), world.creating("v" + volume)).pools())
          .containsExactly("h1:p1", "h1:p3");
    }

    assertThatThrownBy(() -> world.create("more")).isInstanceOf(ArrayException.class);
    assertThat(world.call(world.anyNode(), world.creating("v7")).existed()).isTrue();
    assertThatThrownBy(() ->
            world.execute(node -> node.volumes().create(VolumeRequest.of("v7", 2 * SIZE), false)))
        .isInstanceOf(ArrayException.class);
    assertThat(world.files()).hasSize(2 * VolumeLimits.MAX_VOLUMES);
    world.delete("v7");
    var _ = world.create("more");
  }

  @ParameterizedTest
  @MethodSource("seeds")
  void twoCreatesOfOneNameYieldOneVolume(long seed) {
    SimulatedVolumes world = SimulatedVolumes.cluster(seed, 3);
    var first = world.submit(world.anyNode(), world.creating("v"));
    world.run(Duration.ofMillis(world.simulation().random().nextInt(20)));
    var second = world.submit(world.anyNode(), world.creating("v"));
    world.await("both have ended", () -> first.isDone() && second.isDone());

    assertThat(first.join().record().uuid()).isEqualTo(second.join().record().uuid());
    assertThat(first.join().existed()).isNotEqualTo(second.join().existed());
    assertThat(world.files()).hasSize(2);
  }

  @ParameterizedTest
  @MethodSource("seeds")
  void oneOfTwoCreatesGetsTheLastSpace(long seed) {
    SimulatedVolumes world = SimulatedVolumes.cluster(seed, 2);
    world
        .pools()
        .forEach(pool ->
            pool.setCapacity(new VolumeLayout(SIZE, VolumeLimits.MAX_NODES).fileBytes() * 3 / 2));
    var first = world.submit(world.node(1), world.creating("a"));
    world.run(Duration.ofMillis(world.simulation().random().nextInt(20)));
    var second = world.submit(world.node(2), world.creating("b"));
    world.await("both have ended", () -> first.isDone() && second.isDone());

    assertThat(first.isCompletedExceptionally()).isNotEqualTo(second.isCompletedExceptionally());
    assertThat(world.files()).hasSize(2);
  }

  @Tag("slow")
  @ParameterizedTest
  @MethodSource("seeds")
  void aDeleteReachesThePoolAndTheNodeThatWereDown(long seed) throws IOException {
    SimulatedVolumes world = SimulatedVolumes.cluster(seed, 3);
    UUID old = world.create("v", "h1:p", "h2:p");
    world.node(1).process().kill();
    world.pool("h1:p").setReachable(false);
    world.run(Duration.ofSeconds(8));
    world.delete("v");
    UUID fresh = world.create("v");
    world.await("the reachable file is removed", () -> world.poolsOf(old).equals(List.of("h1:p")));
    assertThat(world.strays(StrayKind.PENDING_REMOVAL))
        .extracting(StrayFile::pool)
        .contains("h1:p");

    world.heal();
    world.awaitTidy();
    world.awaitInSync("v");
    assertThat(world.poolsOf(fresh)).containsExactly("h2:p", "h3:p");
    world.verify("v");
  }

  @Test
  void aPoolWithLargeSectorsTakesOnlyVolumesWithLargeSectors() throws IOException {
    SimulatedVolumes world = SimulatedVolumes.cluster(Seeds.first(), 3);
    world.pool("h1:p").setSectorBytes(4096);
    var small = new VolumeRequest("small", SIZE, 2, 512, List.of(), false);

    assertThat(world.call(world.anyNode(), world.creating("large")).record().sectorBytes())
        .isEqualTo(4096);
    assertThat(world.call(world.anyNode(), node -> node.volumes().create(small, false)).pools())
        .containsExactlyInAnyOrder("h2:p", "h3:p");
    world.awaitInSync("small");
    world.execute(node -> node.volumes().setDrained("h2:p", true));
    world.await(
        "the move waits", () -> world.waits("small").equals(List.of(WaitKind.NO_ELIGIBLE_POOL)));
  }

  @Test
  void aPoolThatHangsDelaysNoOtherVolume() throws IOException {
    SimulatedVolumes world = SimulatedVolumes.cluster(Seeds.first(), 3);
    UUID stuck = world.create("stuck", "h1:p", "h2:p");
    UUID other = world.create("other", "h2:p", "h3:p");
    world.setStepListener(step -> {
      if (step.what().equals("before remove")
          && step.pool().equals(Optional.of(world.pool("h1:p")))) {
        world.pool("h1:p").hang();
      }
    });
    world.delete("stuck");
    world.run(Duration.ofSeconds(12));
    world.delete("other");

    assertThat(world.runUntil(Duration.ofSeconds(3), () -> world.isPurged(other))).isTrue();
    assertThat(world.poolsOf(stuck)).containsExactly("h1:p");
    assertThat(world.call(world.anyNode(), world.creating("new")).pools())
        .containsExactly("h2:p", "h3:p");
    world.setStepListener(_ -> {});
    world.heal();
    world.awaitTidy();
  }

  @Test
  void aGrowIsRefusedWithoutSpaceOrAMemberAndNeverShrinks() throws IOException {
    SimulatedVolumes world = SimulatedVolumes.cluster(Seeds.first(), 2);
    UUID array = world.create("v");
    world.pool("h2:p").setCapacity(16 << 20);
    SimulatedPoolFile file = List.copyOf(world.pool("h1:p").disk().files().values()).getFirst();
    long fileBytes = file.size();

    for (long size : List.of(SIZE / 2, 32L << 20)) {
      assertThatThrownBy(() -> world.execute(node -> node.volumes().grow("v", size, false)))
          .isInstanceOf(ArrayException.class);
    }
    world.execute(node ->
        node.running("v").orElseThrow().mirror().members().fail(world.fileOf(array, "h2:p")));
    assertThatThrownBy(() -> world.execute(node -> node.volumes().grow("v", 2 * SIZE, false)))
        .isInstanceOf(ArrayException.class);

    assertThat(file.size()).isEqualTo(fileBytes);
    assertThat(world.record("v").orElseThrow().sizeBytes()).isEqualTo(SIZE);
  }

  @Test
  void fullPoolsLoseNothingAndStillAllowADelete() throws IOException {
    SimulatedVolumes world = SimulatedVolumes.cluster(Seeds.first(), 3);
    UUID array = world.create("v", "h1:p", "h2:p");
    var _ = world.create("doomed", "h2:p", "h3:p");
    world.pool("h1:p").setFull(true);
    for (int round = 0; round < 5; round++) {
      world.write("v");
    }
    world.await(
        "the full copy is replaced", () -> world.poolsOf(array).equals(List.of("h2:p", "h3:p")));

    world.pools().forEach(pool -> pool.setFull(true));
    assertThatThrownBy(() -> world.create("more")).isInstanceOf(ArrayException.class);
    CompletableFuture<?> write = world.submit(world.anyNode(), world.writing("v"));
    world.delete("doomed");
    world.await("the files are removed", () -> world.files().size() == 2);
    world.pools().forEach(pool -> pool.setFull(false));
    world.await("the write has ended", write::isDone);
    world.awaitInSync("v");
    world.verify("v");
  }

  @Test
  void anOperatorReplacesAndAddsMembersInChosenPools() throws IOException {
    SimulatedVolumes world = SimulatedVolumes.cluster(Seeds.first(), 3);
    UUID array = world.create("v", "h1:p", "h2:p");
    assertThatThrownBy(() -> world.execute(node -> node.volumes().addMember("v", "h2:p", false)))
        .isInstanceOf(ArrayException.class);
    world.execute(node -> node.volumes().replaceMember("v", "h1:p", Optional.of("h3:p"), false));
    world.awaitTidy();
    assertThat(world.poolsOf(array)).containsExactly("h2:p", "h3:p");

    world.execute(node -> node.volumes().addMember("v", "h1:p", false));
    world.run(Duration.ofSeconds(30));
    assertThat(world.status("v").orElseThrow().members())
        .extracting(member -> member.state().word())
        .containsExactlyInAnyOrder("in-sync", "in-sync", "spare");
    String member = world.fileOf(array, "h2:p").substring("h2:p/".length());
    assertThatThrownBy(
            () -> world.execute(node -> node.volumes().deleteFile("h2:p", member, false)))
        .isInstanceOf(ArrayException.class);
    world.verify("v");
  }
}
