package io.mirrorctl.node.image;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Set;

/** A read-only device, whose resources {@link SourceFiles} closes. */
interface SourceDevice extends BlockDevice {
  @Override
  default Set<DeviceFeature> features() {
    return Set.of(DeviceFeature.READ_ONLY);
  }

  @Override
  default void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    throw readOnly();
  }

  @Override
  default void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    throw readOnly();
  }

  @Override
  default void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    throw readOnly();
  }

  private DeviceException readOnly() {
    return new DeviceException(IoFailure.READ_ONLY, name() + " is the source of an import");
  }

  @Override
  default void flush() {}

  @Override
  default void close() {}
}
