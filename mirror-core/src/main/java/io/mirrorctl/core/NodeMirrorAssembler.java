package io.mirrorctl.core;

import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.ClusterPort.CurrentDiskRecord;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.util.List;

/** Assembles the unshared arrays of a node. Unlike {@link LocalMirror}, this class is not API. */
public final class NodeMirrorAssembler {
  private NodeMirrorAssembler() {}

  /**
   * Works like {@link LocalMirror#assemble(String, List, ArrayOptions, Env)}, and keeps a record of
   * the array's current disks.
   */
  public static LocalMirror assemble(
      String name,
      List<? extends BlockDevice> devices,
      ArrayOptions options,
      CurrentDiskRecord record,
      Env env)
      throws IOException {
    return LocalMirror.assemble(name, devices, options, ClusterPort.singleNode(record), env);
  }
}
