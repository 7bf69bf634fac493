package io.mirrorctl.cli.daemon;

import java.util.List;

/** The earlier name of {@link io.mirrorctl.node.daemon.NodeRequest}. */
@Deprecated
public sealed interface NodeRequest {

  /** A request to assemble an array that a {@link NodeConfig} lists. */
  record Assemble(
      String array,
      List<String> disks,
      boolean run,
      boolean readOnly,
      boolean force,
      boolean coherent)
      implements NodeRequest {
    public Assemble {
      disks = List.copyOf(disks);
      var _ =
          new io.mirrorctl.node.daemon.NodeRequest.Assemble(
              array, disks, run, readOnly, force, coherent);
    }

    io.mirrorctl.node.daemon.NodeRequest.Assemble moved() {
      return new io.mirrorctl.node.daemon.NodeRequest.Assemble(
          array, disks, run, readOnly, force, coherent);
    }
  }
}
