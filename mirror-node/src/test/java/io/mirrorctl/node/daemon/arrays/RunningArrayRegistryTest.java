package io.mirrorctl.node.daemon.arrays;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.DiskFailureHistory;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.disks.DiskCatalog;
import io.mirrorctl.node.daemon.disks.DiskOpener;
import io.mirrorctl.node.daemon.disks.LastKnownDisks;
import io.mirrorctl.node.daemon.disks.MemberDiskScanner;
import io.mirrorctl.node.daemon.events.EventFeed;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class RunningArrayRegistryTest {
  @TempDir private Path directory;

  /** A front end that refuses every array. */
  private static final class RefusingFrontEnd implements ProtocolFrontEnd {
    @Override
    public void offer(RunningArray array) {
      throw new IllegalArgumentException("the name is taken");
    }

    @Override
    public void serve(BooleanSupplier cancelled) {}

    @Override
    public List<Endpoint> addresses() {
      return List.of();
    }

    @Override
    public String readyLineFields() {
      return "";
    }

    @Override
    public void checkUnused(RunningArray array) {}

    @Override
    public void disconnectClients() {}
  }

  private RunningArrayRegistry arrays() {
    Env env = Env.system();
    var disks = new DiskOpener(NbdClientTls.DEFAULT, "node n1");
    var scanner = new MemberDiskScanner(List.of(), disks, env);
    var events = new EventFeed(env.wallClock());
    var locator = new PeerAddedDiskLocator(disks, scanner, events, env);
    var catalog =
        new DiskCatalog(scanner, List.of(), new LastKnownDisks(Optional.empty()), List::of);
    return new RunningArrayRegistry(
        new ArrayAssembler(
            "n1",
            Duration.ofSeconds(30),
            disks,
            Optional.empty(),
            locator,
            new DegradedStartPolicy(ScanConfig.NONE, Optional.empty(), env),
            env),
        catalog,
        new RestartStateRecorder(catalog, events, env),
        events,
        env);
  }

  @ParameterizedTest
  @CsvSource({
    "false, false, UNKNOWN",
    "true, false, UNREACHABLE",
    "false, true, UNKNOWN",
    "true, true, UNREACHABLE"
  })
  void aStartStoresATransientCauseOnlyForADiskThatItWouldHaveUsed(
      boolean listed, boolean byUuid, DiskFailureCause cause) throws Exception {
    List<Path> disks = List.of(directory.resolve("a"), directory.resolve("b"));
    new NewFiles(disks, 8 << 20, 0).make("vol", BitmapKind.INTERNAL, "", 0, Env.system());
    List<String> names = disks.stream().map(Path::toString).toList();
    RunningArrayRegistry arrays = arrays();
    try {
      UUID uuid = arrays.assemble(NodeRequest.Assemble.of("vol", names), Optional.empty()).uuid();
      arrays.stop("vol");
      Files.delete(disks.getLast());

      var _ =
          arrays.assemble(
              NodeRequest.Assemble.of("vol", listed ? names : names.subList(0, 1)).withRun(true),
              byUuid ? Optional.of(uuid) : Optional.empty());

      assertThat(arrays.failureRecords().open(uuid).update(record -> record).disks())
          .filteredOn(entry -> entry.disk().name().equals(names.getLast()))
          .extracting(DiskFailureHistory::cause)
          .containsExactly(cause);
    } finally {
      arrays.shutDown();
    }
  }

  @Test
  void aStartIncludesSearchedDisksOnlyIfTheArrayWasFoundByUuid() throws Exception {
    List<Path> disks = List.of(directory.resolve("a"), directory.resolve("b"));
    new NewFiles(disks, 8 << 20, 0).make("vol", BitmapKind.INTERNAL, "", 0, Env.system());
    String a = disks.get(0).toString();
    String b = disks.get(1).toString();
    var request = NodeRequest.Assemble.of("vol", List.of(a)).withRun(true);
    var nowhere = new MemberDiskScanner(List.of(), DiskOpener.DEFAULT, Env.system());
    var everywhere =
        new MemberDiskScanner(List.of(directory + "/*"), DiskOpener.DEFAULT, Env.system());
    RunningArrayRegistry arrays = arrays();
    try {
      RunningArray listed = arrays.assemble(request, Optional.empty());
      UUID uuid = listed.uuid();
      assertThat(listed.wasAssemblyCandidate(a, nowhere)).isTrue();
      assertThat(listed.wasAssemblyCandidate(b, everywhere)).isFalse();
      arrays.stop("vol");

      RunningArray found = arrays.assemble(request, Optional.of(uuid));
      assertThat(found.wasAssemblyCandidate(b, everywhere)).isTrue();
      assertThat(found.wasAssemblyCandidate(b, nowhere)).isFalse();
      nowhere.setRememberedDisks(List.of(b));
      assertThat(found.wasAssemblyCandidate(b, nowhere)).isTrue();
    } finally {
      arrays.shutDown();
    }
  }

  /** Otherwise, the array's disks would remain in use, and no command could stop it. */
  @Test
  void anArrayThatCannotBeOfferedIsStopped() throws Exception {
    List<Path> disks = List.of(directory.resolve("a"), directory.resolve("b"));
    new NewFiles(disks, 8 << 20, 0).make("vol", BitmapKind.INTERNAL, "", 0, Env.system());
    var request = NodeRequest.Assemble.of("vol", disks.stream().map(Path::toString).toList());
    RunningArrayRegistry arrays = arrays();
    arrays.addFrontEnd(new RefusingFrontEnd());

    assertThatThrownBy(() -> arrays.assemble(request, Optional.empty()))
        .isInstanceOf(IllegalArgumentException.class);
    assertThat(arrays.all()).isEmpty();
    try (var mirror = LocalMirror.assemble(disks.toArray(Path[]::new))) {
      assertThat(mirror.array().status().degraded()).isFalse();
    }
  }
}
