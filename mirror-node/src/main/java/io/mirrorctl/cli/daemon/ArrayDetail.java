package io.mirrorctl.cli.daemon;

import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import tools.jackson.databind.json.JsonMapper;

/** The earlier name of {@link io.mirrorctl.node.daemon.ArrayDetail}. */
@Deprecated
public record ArrayDetail(
    String name,
    String setName,
    String uuid,
    String level,
    long sizeBytes,
    String state,
    boolean readOnly,
    long events,
    int raidDisks,
    Bitmap bitmap,
    List<Member> members,
    List<Slot> slots,
    Optional<SyncState> sync,
    List<String> notices) {

  public record Bitmap(String kind, long chunkBytes) {}

  public record Member(
      int index,
      String path,
      String state,
      int readErrors,
      long badBytes,
      boolean writeMostly,
      Optional<String> cause) {}

  public record Slot(int slot, String node, String state, OptionalLong dirtyChunks) {}

  /**
   * Converts array details to this deprecated type, for programs written against the first release.
   */
  public static ArrayDetail of(io.mirrorctl.node.daemon.ArrayDetail current) {
    return JsonMapper.shared().convertValue(current, ArrayDetail.class);
  }
}
