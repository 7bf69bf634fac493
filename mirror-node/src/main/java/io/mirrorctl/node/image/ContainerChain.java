package io.mirrorctl.node.image;

import io.mirrorctl.core.array.ArrayException;
import java.io.IOException;
import java.util.Optional;
import java.util.OptionalInt;
import tools.jackson.databind.node.JsonNodeFactory;
import tools.jackson.databind.node.ObjectNode;

/**
 * Checks a container and its backing files, and describes them as options for QEMU. The options
 * state every format and every file, so QEMU neither guesses a format nor follows a name in an
 * image.
 */
record ContainerChain(SourceFiles files) {
  /** Allows three months of nightly increments. QEMU needs over a minute to open 400 layers. */
  static final int MAX_DEPTH = 100;

  /** Returns a file name for QEMU, in its {@code json:} syntax. */
  String describe(RawFile image) throws IOException {
    return "json:" + describe(image, "", 1);
  }

  /** Describes one layer, whose format is detected if {@code declared} is empty. */
  private ObjectNode describe(RawFile file, String declared, int depth) throws IOException {
    if (depth > MAX_DEPTH) {
      throw file.unsupported(
          "has backing files that form a loop or more than %d layers".formatted(MAX_DEPTH));
    }
    if (declared.equals("raw")) {
      return raw(file);
    }
    Optional<RawFile> fixed = VirtualDiskChecks.fixedVhd(file);
    if (fixed.isPresent()) {
      return raw(fixed.get()).put("size", fixed.get().sizeBytes());
    }
    Optional<FileFormat> format = FileFormat.of(file);
    ObjectNode layer = format.isEmpty() ? raw(file) : container(file, format.get(), depth);
    if (!declared.isEmpty() && !declared.equals(layer.path("driver").asString())) {
      throw file.damaged("the image that refers to it expects the format " + declared);
    }
    return layer;
  }

  private ObjectNode container(RawFile file, FileFormat format, int depth) throws IOException {
    return switch (format) {
      case QCOW2 -> qcow2(file, depth);
      case VMDK, VMDK_DESCRIPTOR -> vmdk(file, depth);
      case VHD -> {
        VirtualDiskChecks.checkDynamicVhd(file);
        // The size that QEMU derives from cylinders and heads can omit the end of the disk.
        yield layer("vpc", file).put("force_size_calc", "current_size");
      }
      case VHDX -> {
        VirtualDiskChecks.checkVhdx(file);
        yield layer("vhdx", file);
      }
      case VDI -> {
        VirtualDiskChecks.checkVdi(file);
        yield layer("vdi", file);
      }
      default ->
          throw ArrayException.failed(
              "the backing file %s is %s; replace it with the disk image"
                  .formatted(file.name(), format.description));
    };
  }

  private static ObjectNode raw(RawFile file) throws IOException {
    // A backing file may be shorter than the disk, so only its contents can show a truncation.
    Optional<String> objection =
        new DiskCheck(file, file.name(), Optional.empty(), OptionalInt.empty()).objection();
    if (objection.isPresent()) {
      throw ArrayException.failed("the backing file " + objection.get());
    }
    return layer("raw", file);
  }

  private ObjectNode qcow2(RawFile file, int depth) throws IOException {
    var layout = new Qcow2Layout(file);
    ObjectNode layer = layer("qcow2", file).putNull("backing");
    RawFile data = file;
    if (layout.dataFile().isPresent()) {
      data = files.openNamed(file, layout.dataFile().get());
      layer.set("data-file", storage(data));
    }
    layout.checkComplete(data);
    Optional<String> backing = layout.backingFile();
    if (backing.isPresent()) {
      layer.set(
          "backing",
          describe(files.openNamed(file, backing.get()), layout.backingFormat(), depth + 1));
    }
    return layer;
  }

  private ObjectNode vmdk(RawFile file, int depth) throws IOException {
    var layout = new VmdkLayout(file);
    ObjectNode layer = layer("vmdk", layout.checkedFile(files)).putNull("backing");
    Optional<String> name = layout.parent();
    if (name.isPresent()) {
      RawFile parent = files.openNamed(file, name.get());
      layer.set("backing", describe(parent, "vmdk", depth + 1));
      layout.checkParent(new VmdkLayout(parent));
    }
    return layer;
  }

  private static ObjectNode layer(String driver, RawFile file) {
    return JsonNodeFactory.instance.objectNode().put("driver", driver).set("file", storage(file));
  }

  private static ObjectNode storage(RawFile file) {
    // This process holds the locks, where the file system has any.
    return JsonNodeFactory.instance
        .objectNode()
        .put("driver", "file")
        .put("filename", file.path().toString())
        .put("locking", "off");
  }
}
