package io.mirrorctl.core.array;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.util.List;
import org.junit.jupiter.api.Test;

/** Tests the error that an array reports if its disks cannot be closed. */
class DiskCloseErrorsTest {
  @Test
  void everyDiskIsClosedAndEveryErrorIsReported() throws IOException {
    List<BlockDevice> disks = List.of(failingToClose("a"), failingToClose("b"));
    ArrayCreation.plan(
            new ArrayCreation.Request(
                "host:m",
                disks,
                List.of(),
                List.of(),
                BitmapKind.INTERNAL,
                1,
                "",
                0,
                0,
                true,
                false,
                false),
            Env.system())
        .write();
    MirrorArray array =
        MirrorArray.assemble(
            "m", disks, ArrayOptions.DEFAULT, ClusterPort.singleNode(), Env.system());

    assertThatThrownBy(array::close)
        .hasMessage("closing m: a is stuck")
        .cause()
        .satisfies(first ->
            assertThat(first.getSuppressed())
                .extracting(Throwable::getMessage)
                .containsExactly("b is stuck"));
  }

  private static BlockDevice failingToClose(String name) {
    return new ForwardingDevice(new SimDisk(name, 8 << 20)) {
      @Override
      public void close() throws IOException {
        throw new IOException(name() + " is stuck");
      }
    };
  }
}
