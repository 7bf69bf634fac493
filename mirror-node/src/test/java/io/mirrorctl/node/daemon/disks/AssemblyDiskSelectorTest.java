package io.mirrorctl.node.daemon.disks;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.arrays.DesiredArrays;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.Random;
import java.util.Set;
import java.util.UUID;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

class AssemblyDiskSelectorTest {
  private static final List<String> ARRAYS = List.of("one", "two", "three");
  private static final int MEMBERS = 2;

  @TempDir Path directory;

  private final MemberDiskScanner scanner =
      new MemberDiskScanner(List.of(), new DiskOpener(NbdClientTls.DEFAULT), Env.system());

  private List<Path> create(String array) throws IOException {
    return create(array, BitmapKind.INTERNAL);
  }

  private List<Path> create(String array, BitmapKind kind) throws IOException {
    List<Path> files = new ArrayList<>();
    for (int i = 0; i < MEMBERS; i++) {
      files.add(directory.resolve(array + i));
    }
    new NewFiles(files, 4 << 20, 1 << 20)
        .make(
            "host:" + array,
            kind,
            kind == BitmapKind.CLUSTERED ? "lab" : "",
            kind == BitmapKind.CLUSTERED ? 4 : 0,
            Env.system());
    return files;
  }

  private static NodeRequest.Assemble request(String array, List<Path> disks, boolean run) {
    return NodeRequest.Assemble.of(array, paths(disks)).withRun(run);
  }

  /** Shuffles the names of the disks. Disks that are offline get no name. */
  private void rename(List<Path> names, int missingCount, Random random) throws IOException {
    List<Path> aside = new ArrayList<>();
    for (Path name : names) {
      if (Files.exists(name)) {
        aside.add(Files.move(name, directory.resolve("aside" + aside.size())));
      }
    }
    List<Path> left = new ArrayList<>(names);
    Collections.shuffle(left, random);
    for (int i = 0; i < aside.size(); i++) {
      if (i < missingCount) {
        Files.delete(aside.get(i));
      } else {
        Files.move(aside.get(i), left.get(i));
      }
    }
  }

  /** Returns the names of the arrays to which the disks that would be opened belong. */
  private List<String> owners(AssemblyDiskSelector chosen) {
    return ScannedDiskSet.fromProbes(scanner.probe(chosen.disks())).list().stream()
        .map(found -> found.superblock().arrayName())
        .distinct()
        .toList();
  }

  @Tag("slow")
  @Test
  void noArrayIsMistakenForAnotherWhateverTheDiskNames() throws Exception {
    var random = new Random(7);
    int started = 0;
    for (int round = 0; round < 60; round++) {
      List<Path> names = new ArrayList<>();
      List<NodeRequest.Assemble> wanted = new ArrayList<>();
      for (String array : ARRAYS) {
        List<Path> disks = create(array);
        names.addAll(disks);
        wanted.add(request(array, disks, random.nextBoolean()));
      }
      int missingCount = random.nextInt(3);
      rename(names, missingCount, random);
      var catalog =
          new DiskCatalog(
              scanner,
              DesiredArrays.atStartup(wanted, ScanConfig.NONE),
              new LastKnownDisks(Optional.empty()),
              List::of);

      for (NodeRequest.Assemble request : wanted) {
        try {
          AssemblyDiskSelector chosen = catalog.selectDisks(request, Optional.empty(), Set.of());
          List<String> owners = owners(chosen);
          if (owners.size() == 1) { // Otherwise, assembly refuses the disks.
            assertThat(owners).as("round %d: %s", round, chosen).containsExactly(request.array());
            started++;
          }
        } catch (ArrayException refused) {
          assertThat(missingCount).as("round %d: %s", round, refused.getMessage()).isPositive();
        }
      }
      for (Path name : names) {
        Files.deleteIfExists(name);
      }
    }
    assertThat(started).isGreaterThan(100);
  }

  /**
   * Returns the catalog of a node that last used the array on the given disks, on a host that now
   * has the given devices.
   */
  private DiskCatalog catalogAfterUse(String array, List<Path> disks, List<Path> devices) {
    var last = new LastKnownDisks(Optional.empty());
    last.record(
        array,
        new LastKnownDisks.ArrayDisks(
            uuid(devices.getFirst()), ImmutableList.copyOf(paths(disks)), ImmutableList.of()));
    return new DiskCatalog(
        scanner,
        DesiredArrays.atStartup(List.of(request(array, disks, false)), ScanConfig.NONE),
        last,
        () -> paths(devices));
  }

  @Test
  void anArrayThatTheNodeKnowsIsFoundOnAllDevicesOfTheHost() throws Exception {
    List<Path> disks = create("one");
    Path other = Files.createDirectory(directory.resolve("other"));
    List<Path> devices = new ArrayList<>();
    for (Path disk : disks) {
      devices.add(Files.move(disk, other.resolve("x" + disk.getFileName())));
    }

    AssemblyDiskSelector chosen =
        catalogAfterUse("one", disks, devices)
            .selectDisks(request("one", disks, false), Optional.empty(), Set.of());

    assertThat(chosen.disks()).containsExactlyElementsOf(paths(devices));
    assertThat(chosen.notices()).anyMatch(notice -> notice.text().contains("have been swapped"));
  }

  /** The array was used after the copy was made. */
  @Test
  void anOlderCopyIsNotUsedAsAMember() throws Exception {
    List<Path> disks = create("one");
    Path copy = Files.copy(disks.get(1), directory.resolve("copy"));
    LocalMirror.assemble(disks.toArray(Path[]::new)).close();
    Path moved = Files.move(disks.get(0), directory.resolve("moved"));
    Files.delete(disks.get(1));
    DiskCatalog catalog = catalogAfterUse("one", disks, List.of(copy, moved));

    assertThat(catalog.scan(List.of(uuid(moved))).members())
        .extracting(MemberDiskScanner.FoundMember::disk)
        .containsExactly(moved.toString());
    assertThatThrownBy(
            () -> catalog.selectDisks(request("one", disks, false), Optional.empty(), Set.of()))
        .isInstanceOf(ArrayException.class)
        .message()
        .doesNotContain("--force");
  }

  /**
   * Returns a catalog in which only the second disk was in sync when the array was last used on
   * this node.
   */
  private DiskCatalog afterTheFirstDiskFailed(List<Path> disks) {
    var last = new LastKnownDisks(Optional.empty());
    last.record(
        "one",
        new LastKnownDisks.ArrayDisks(
            uuid(disks.get(0)),
            ImmutableList.of(disks.get(1).toString()),
            ImmutableList.of(superblock(disks.get(1)).deviceUuid())));
    return new DiskCatalog(scanner, List.of(), last, List::of);
  }

  @ParameterizedTest
  @EnumSource(names = {"INTERNAL", "CLUSTERED"})
  void aFailedDiskDoesNotStartTheArrayAlone(BitmapKind kind) throws Exception {
    List<Path> disks = create("one", kind);
    DiskCatalog catalog = afterTheFirstDiskFailed(disks);
    Files.delete(disks.get(1));
    NodeRequest.Assemble request = request("one", List.of(disks.get(0)), true);

    assertThatThrownBy(() -> catalog.selectDisks(request, Optional.empty(), Set.of()))
        .isInstanceOf(ArrayException.class)
        .hasMessageContaining("had failed when this node last used the array")
        .hasMessageContaining("which kept running on " + disks.get(1));
  }

  /** Another node may have re-added the disk. */
  @Test
  void aDiskThatWasReAddedElsewhereAndContinuedAloneStartsTheArray() throws Exception {
    List<Path> disks = create("one");
    DiskCatalog catalog = afterTheFirstDiskFailed(disks);
    try (LocalMirror elsewhere = LocalMirror.assemble(disks.toArray(Path[]::new))) {
      elsewhere.array().members().fail(disks.get(1).toString());
      elsewhere.write(0, ByteBuffer.allocate(4096));
    }
    Files.delete(disks.get(1));

    assertThat(
            catalog
                .selectDisks(
                    request("one", List.of(disks.get(0)), true), Optional.empty(), Set.of())
                .disks())
        .containsExactly(disks.get(0).toString());
  }

  @Test
  void neitherOfTwoIdenticalDisksIsChosenAutomatically() throws Exception {
    List<Path> disks = create("one");
    Path copy = Files.copy(disks.get(1), directory.resolve("copy"));
    List<Path> devices = List.of(disks.get(0), disks.get(1), copy);

    assertThat(catalogAfterUse("one", disks, devices).scan(List.of(uuid(copy))).members())
        .extracting(MemberDiskScanner.FoundMember::disk)
        .containsExactly(disks.get(0).toString());
  }

  @Test
  void aSpareAloneIsRefusedAndTheMissingMemberIsNamed() throws Exception {
    List<Path> disks = create("one");
    try (OpenDiskSet open = OpenDiskSet.openForOverwrite(DiskOpener.DEFAULT, paths(disks))) {
      List<BlockDevice> devices = open.devices();
      ArrayCreation.plan(
              new ArrayCreation.Request(
                  "host:one",
                  devices.subList(0, 1),
                  devices.subList(1, 2),
                  List.of(),
                  BitmapKind.INTERNAL,
                  1,
                  "",
                  1 << 20,
                  0,
                  true,
                  true,
                  false),
              Env.system())
          .overwrite();
    }
    assertThat(superblock(disks.get(1)).isActive()).isFalse();
    DiskCatalog catalog = catalogAfterUse("one", disks, disks);
    Files.delete(disks.get(0));

    assertThatThrownBy(
            () -> catalog.selectDisks(request("one", disks, false), Optional.empty(), Set.of()))
        .isInstanceOf(ArrayException.class)
        .hasMessageContaining(disks.get(0).toString());
  }

  private static List<String> paths(List<Path> disks) {
    return disks.stream().map(Path::toString).toList();
  }

  private UUID uuid(Path disk) {
    return superblock(disk).setUuid();
  }

  private Superblock superblock(Path disk) {
    return ScannedDiskSet.fromProbes(scanner.probe(paths(List.of(disk))))
        .list()
        .getFirst()
        .superblock();
  }

  @Test
  void aDiskThatAppearsAfterTheScanIsNotReportedAsExcluded() throws Exception {
    List<Path> disks = create(ARRAYS.getFirst());
    NodeRequest.Assemble request = request(ARRAYS.getFirst(), disks, false);
    Path away = Files.move(disks.getLast(), directory.resolve("away"));
    DiskCatalog.Survey early =
        new DiskCatalog(
                scanner,
                DesiredArrays.atStartup(List.of(request), ScanConfig.NONE),
                new LastKnownDisks(Optional.empty()),
                List::of)
            .survey(request, Set.of());
    Files.move(away, disks.getLast());

    AssemblyDiskSelector chosen = AssemblyDiskSelector.of(request, Optional.empty(), early);

    assertThat(chosen.disks()).containsExactlyElementsOf(request.disks());
    assertThat(chosen.notices()).isEmpty();
  }
}
