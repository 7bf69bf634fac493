package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.UpdateContract;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;
import org.junit.jupiter.api.Nested;

/** Tests that an array fulfills the contract of a block device. */
class ArrayDeviceContractTest {

  private static ArrayClosingDevice array(int sector, Set<DeviceFeature> features)
      throws IOException {
    List<SimDisk> disks =
        List.of(new SimDisk("disk0", 56L << 20, sector), new SimDisk("disk1", 56L << 20, sector));
    disks.forEach(disk -> disk.features(features));
    ArrayRig.createArray(BitmapKind.INTERNAL, disks);
    LocalMirror mirror = ArrayRig.assemble(disks);
    return new ArrayClosingDevice(mirror, mirror.device());
  }

  @Nested
  class OnDisksWithSectorsOf512 extends UpdateContract {
    @Override
    protected BlockDevice open() throws IOException {
      return array(512, EnumSet.of(DeviceFeature.DISCARD, DeviceFeature.DISCARD_ZEROES));
    }
  }

  @Nested
  class OnDisksWithSectorsOf4096 extends UpdateContract {
    @Override
    protected BlockDevice open() throws IOException {
      return array(4096, EnumSet.of(DeviceFeature.FAST_ZEROES));
    }
  }

  @Nested
  class UnalignedOnDisksWithSectorsOf4096 extends UpdateContract {
    @Override
    protected BlockDevice open() throws IOException {
      LocalMirror mirror = array(4096, EnumSet.of(DeviceFeature.FAST_ZEROES)).mirror;
      return new ArrayClosingDevice(mirror, mirror.array().unalignedDevice());
    }
  }

  /** A device that closes the array when it is closed. */
  private static final class ArrayClosingDevice extends ForwardingDevice {
    private final LocalMirror mirror;

    ArrayClosingDevice(LocalMirror mirror, BlockDevice device) {
      super(device);
      this.mirror = mirror;
    }

    @Override
    public void close() throws IOException {
      mirror.close();
    }
  }
}
