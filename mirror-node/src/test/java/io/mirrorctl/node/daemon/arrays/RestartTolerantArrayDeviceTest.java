package io.mirrorctl.node.daemon.arrays;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SharedRanges;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Set;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;

/** Tests writes that another node has executed on behalf of this one. */
@ExtendWith(SuppressLogging.class)
class RestartTolerantArrayDeviceTest {
  @TempDir private Path directory;
  private RunningArray first;
  private RunningArray second;
  private RunningArray current;

  private final RestartTolerantArrayDevice device =
      new RestartTolerantArrayDevice() {
        @Override
        protected RunningArray array() {
          return current;
        }

        @Override
        public String name() {
          return current.name();
        }

        @Override
        public long sizeBytes() {
          return current.clientDevice().sizeBytes();
        }

        @Override
        public BlockSizes blockSizes() {
          return current.clientDevice().blockSizes();
        }

        @Override
        public Set<DeviceFeature> features() {
          return current.clientDevice().features();
        }
      };

  private RunningArray assemble(String name) throws IOException {
    List<Path> disks = List.of(directory.resolve(name + 0), directory.resolve(name + 1));
    new NewFiles(disks, 8 << 20, 0).make("vol", BitmapKind.INTERNAL, "", 0, Env.system());
    var request = NodeRequest.Assemble.of("vol", disks.stream().map(Path::toString).toList());
    var mirror = LocalMirror.assemble(disks.toArray(Path[]::new));
    return new RunningArray(request, false, mirror, List.of(), Env.system().ticker());
  }

  @BeforeEach
  void assemble() throws IOException {
    first = assemble("first");
    second = assemble("second");
    current = first;
  }

  @AfterEach
  void stop() throws IOException {
    first.stop();
    second.stop();
  }

  @Test
  void aFlushFailsIfTheArrayWasReplacedWithUnflushedWrites() throws IOException {
    assertThat(device.ranges().adoptWrite()).isTrue();

    current = second;

    assertThatThrownBy(device::flush)
        .isInstanceOfSatisfying(
            DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.VOLATILE_LOSS));
    device.flush();
    assertThat(device.losses()).isOne();
  }

  @Test
  void aStoppedArrayAdoptsNoFurtherWrites() throws IOException {
    SharedRanges ranges = device.ranges();
    assertThat(ranges.adoptWrite()).isTrue();

    first.stop();
    current = second;

    assertThat(ranges.adoptWrite()).isFalse();
    device.flush();
    assertThat(device.losses()).isZero();
  }
}
