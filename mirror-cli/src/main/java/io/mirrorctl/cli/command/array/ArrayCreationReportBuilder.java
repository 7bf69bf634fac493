package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.format.MemberLayout;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;

/** Builds the report that describes an array that was created, or that a dry run would create. */
final class ArrayCreationReportBuilder {
  private ArrayCreationReportBuilder() {}

  static CommandOutputReport of(
      String name, ArrayCreation.Request request, ArrayCreation plan, boolean created) {
    MemberLayout layout = plan.layout();
    long bytes = layout.size() * SectorRange.SECTOR_BYTES;
    long dataOffset = layout.dataOffset() * SectorRange.SECTOR_BYTES;
    return CommandOutputReport.builder()
        .line((created ? "created array " : "would create array ") + name)
        .data("created", created)
        .data("name", name)
        .field("setName", "Name", request.setName())
        .field("uuid", "UUID", created ? MdUuid.format(plan.setUuid()) : null, uuid(plan, created))
        .field("level", "Level", "raid1")
        .field("sizeBytes", "Size", bytes, ByteSize.format(bytes))
        .field("dataOffsetBytes", "Data offset", dataOffset, ByteSize.format(dataOffset))
        .field("clean", "State", plan.isClean(), state(plan, created))
        .group("bitmap", bitmap(layout))
        .text("Bitmap", bitmapText(request, layout))
        .addAll(checksums(request))
        .table("members", members(request))
        .build();
  }

  private static CommandOutputReport checksums(ArrayCreation.Request request) {
    if (request.checksums().isEmpty()) {
      return CommandOutputReport.builder().data("checksums", null).text("Checksums", "off").build();
    }
    return CommandOutputReport.builder()
        .group("checksums", CommandOutputReport.builder().data("verifyReads", "all").build())
        .text("Checksums", "on")
        .build();
  }

  private static String state(ArrayCreation plan, boolean created) {
    if (plan.erasedBytes() > 0) {
      return created ? "clean: the disks were erased" : "clean: the disks would be erased";
    }
    return plan.isClean()
        ? "clean: the members are assumed to be identical"
        : "to be resynced when it is first assembled";
  }

  private static String uuid(ArrayCreation plan, boolean created) {
    return created ? MdUuid.format(plan.setUuid()) : "chosen when it is created";
  }

  private static CommandOutputReport bitmap(MemberLayout layout) {
    return CommandOutputReport.builder()
        .data("kind", layout.bitmapKind().name().toLowerCase(Locale.ROOT))
        .data("chunkBytes", layout.bitmapChunkBytes())
        .data("slots", layout.slots())
        .build();
  }

  private static String bitmapText(ArrayCreation.Request request, MemberLayout layout) {
    String chunk = ", chunks of " + ByteSize.format(layout.bitmapChunkBytes());
    return switch (layout.bitmapKind()) {
      case BitmapKind.NONE -> "none";
      case BitmapKind.INTERNAL -> "internal" + chunk;
      case BitmapKind.CLUSTERED ->
          "clustered, %d slots, cluster %s%s"
              .formatted(layout.slots(), request.clusterName(), chunk);
    };
  }

  private static List<CommandOutputReport> members(ArrayCreation.Request request) {
    List<CommandOutputReport> rows = new ArrayList<>();
    for (BlockDevice member : request.members()) {
      boolean writeMostly = request.writeMostly().contains(member);
      int number = request.numbers().get(rows.size());
      rows.add(row(number, member, writeMostly ? "member, write-mostly" : "member", writeMostly));
    }
    for (BlockDevice spare : request.spares()) {
      rows.add(row(request.numbers().get(rows.size()), spare, "spare", false));
    }
    return rows;
  }

  private static CommandOutputReport row(
      int index, BlockDevice device, String role, boolean writeMostly) {
    return CommandOutputReport.builder()
        .field("index", "Number", index)
        .field("role", "Role", role.startsWith("member") ? "member" : role, role)
        .data("writeMostly", writeMostly)
        .field("path", "Disk", device.name())
        .build();
  }
}
