package io.mirrorctl.node.targets;

import static io.mirrorctl.node.targets.SingleNodeFixture.ARRAY;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;

/** A fake in which every array exists. Most tests use the one named vol. */
final class FakeArrays implements BackingArrayProvider {

  final Set<UUID> claimed = new HashSet<>();
  final List<UUID> opened = new ArrayList<>();
  final Set<UUID> closed = new HashSet<>();
  final Set<UUID> atomic = new HashSet<>();
  final Set<String> offline = new HashSet<>();
  long size = 1 << 20;
  boolean inUse = true;
  boolean tailWriteFails;
  Optional<String> stuck = Optional.empty();
  FakeLunLabels labels = new FakeLunLabels("node n1");

  @Override
  public ArrayProperties find(String array) throws IOException {
    if (!inUse || offline.contains(array)) {
      throw new IOException("no array " + array);
    }
    return new ArrayProperties(
        array.equals("vol") ? ARRAY : new UUID(1, array.hashCode()),
        512,
        4096,
        true,
        false,
        false,
        List.of(),
        false,
        false);
  }

  @Override
  public BlockDevice openMedium(
      TargetRecord.Lun lun, boolean ordered, Optional<Admission> admission) {
    String name = lun.array();
    UUID array = MdUuid.parse(lun.uuid());
    opened.add(array);
    return new ForwardingDevice(new SimDisk(name, 1 << 20)) {
      @Override
      public long sizeBytes() {
        try {
          LunLabelStore.LabelStorage storage = labels.of(array).orElseThrow();
          boolean admitted = admission.isEmpty() || admission.get().admits(storage);
          return admitted ? size : 0;
        } catch (IOException e) {
          throw new UncheckedIOException(e);
        }
      }

      @Override
      public void close() throws IOException {
        assertThat(claimed).as("the array is claimed before it is written").contains(array);
        if (stuck.filter(name::equals).isPresent()) {
          throw new IOException("a disk still has a request");
        }
        closed.add(array);
      }
    };
  }

  @Override
  public LunLabelStore labels() {
    return labels;
  }

  @Override
  public void claim(UUID array) {
    claimed.add(array);
  }

  @Override
  public void claimEverywhere(UUID array) {}

  @Override
  public List<String> claimForRemoteLun(UUID array) {
    claimed.add(array);
    return List.of();
  }

  @Override
  public void setAtomicWrites(UUID array, boolean keeps, boolean force) throws IOException {
    assertThat(claimed).as("the array is claimed before it is written").contains(array);
    if (tailWriteFails) {
      throw new IOException("the end of the array cannot be written");
    }
    if (keeps) {
      atomic.add(array);
    } else {
      atomic.remove(array);
    }
  }

  @Override
  public void release(UUID array) {
    claimed.remove(array);
  }
}
