package io.mirrorctl.core;

import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.ClusterPort.CurrentDiskRecord;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.readd.FailureRecording;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Function;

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
    return assemble(name, devices, options, record, _ -> Optional.empty(), env);
  }

  /**
   * Assembles an array that also records why its disks fail.
   *
   * @param failures implements {@link ClusterPort#failureRecording}
   */
  public static LocalMirror assemble(
      String name,
      List<? extends BlockDevice> devices,
      ArrayOptions options,
      CurrentDiskRecord record,
      Function<UUID, Optional<FailureRecording>> failures,
      Env env)
      throws IOException {
    return LocalMirror.assemble(
        name, devices, options, ClusterPort.singleNode(record, failures), env);
  }
}
