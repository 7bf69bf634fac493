package io.mirrorctl.node.image;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.format.AlignedReader;
import io.mirrorctl.core.format.ChecksumArea;
import java.io.IOException;
import java.util.Optional;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** The formats that are not raw images, with patterns for their first bytes. */
enum FileFormat {
  QCOW2(Kind.CONTAINER, "a qcow2 image", "QFI\\xfb"),
  VMDK(Kind.CONTAINER, "a VMDK image", "KDMV"),
  VMDK_DESCRIPTOR(
      Kind.CONTAINER,
      "a VMDK descriptor",
      "(\\xef\\xbb\\xbf)?\\s*# ?Disk Descriptor ?File|[^\\x00]*\\ncreateType *= *\""),
  VHD(Kind.CONTAINER, "a VHD image", "conectix"),
  VHDX(Kind.CONTAINER, "a VHDX image", "vhdxfile"),
  VDI(Kind.CONTAINER, "a VDI image", ".{64}\\x7f\\x10\\xda\\xbe|<<< [\\w ]+ Disk Image >>>"),
  ESXI_EXTENT(Kind.EXTENT, "the extent of an ESXi snapshot", "COWD|\\xbe\\xba\\xfe\\xca\\x00{4}"),
  OTHER_CONTAINER(
      Kind.FOREIGN,
      "a disk image of Bochs, cloop, User-mode Linux or macOS",
      "Bochs Virtual HD Image|#!/bin/sh\\n#[VLZ]\\d\\.0|OOOM\\x00{3}[\\x01-\\x03]|sprs\\x00{3}\\x03|shdw\\x00{3}\\x01"),
  GZIP(Kind.COMPRESSED, "a gzip file", "\\x1f\\x8b\\x08"),
  XZ(Kind.COMPRESSED, "an xz file", "\\xfd7zXZ\\x00"),
  // The output of pzstd begins with a skippable frame.
  ZSTD(Kind.COMPRESSED, "a zstd file", "\\x28\\xb5\\x2f\\xfd|[\\x50-\\x5f]\\x2a\\x4d\\x18"),
  BZIP2(Kind.COMPRESSED, "a bzip2 file", "BZh[1-9](1AY&SY|\\x17rE8P)"),
  LZ4(Kind.WRAPPER, "an lz4 file", "\\x04\\x22\\x4d\\x18|\\x02\\x21\\x4c\\x18"),
  OTHER_COMPRESSION(
      Kind.WRAPPER,
      "a file of lzip, lzop, lzma or compress",
      "LZIP\\x01|\\x89LZO\\x00|\\x5d\\x00\\x00..\\xff{8}|\\x1f\\x9d\\x90"),
  TAR(
      Kind.WRAPPER,
      "a tar archive or an OVA",
      ".{257}ustar|.{100}([0-7 ]{7}\\x00){3}[0-7 ]{11}[ \\x00]"),
  ZIP(Kind.WRAPPER, "a zip archive", "PK(\\x03\\x04|\\x05\\x06|\\x07\\x08)"),
  OTHER_ARCHIVE(
      Kind.WRAPPER,
      "an archive",
      "7z\\xbc\\xaf\\x27\\x1c|Rar!\\x1a\\x07|07070[127]\\p{XDigit}{70}|!<arch>\\n|\\xed\\xab\\xee\\xdb|MSCF\\x00{4}|MSWIM\\x00"),
  BACKUP(
      Kind.WRAPPER,
      "the file of a backup or imaging program",
      "VMA\\x00|partclone-image|\\x00ntfsclone-image|btrfs-stream\\x00|xFSdump0|XFSM|EVF[\\t2]\\r\\n|AFF10\\r\\n|\\x3a\\xff\\x26\\xed|.{8}\\xac\\xcb\\xba\\xf5\\x02|rbd (diff|image) v"),
  ENCRYPTED(
      Kind.WRAPPER,
      "an encrypted file",
      "age-encryption\\.org/|Salted__|encrcdsa|-----BEGIN (PGP MESSAGE|AGE)"),
  MARKUP(
      Kind.OTHER,
      "an HTML or XML document, such as the error page of a download",
      "(\\xef\\xbb\\xbf)?\\s*<(?i:!doctype|html|\\?xml)"),
  DOCUMENT(
      Kind.OTHER,
      "a document, a picture, a torrent or a program",
      "%PDF-|\\x89PNG\\r\\n|\\xff\\xd8\\xff[\\xe0\\xe1]|d8:announce|\\x7fELF");

  /** The groups of formats, with advice for a file that cannot be decoded. */
  enum Kind {
    CONTAINER("convert it first with qemu-img convert -O raw"),
    EXTENT(
        "consolidate the snapshots of its virtual machine, or clone the disk with vmkfstools -i, and import the result"),
    FOREIGN("convert it to a raw image with the program that created it"),
    COMPRESSED("decompress it first"),
    WRAPPER("extract the disk image from it, and import that"),
    OTHER("name the disk image itself");

    final String advice;

    Kind(String advice) {
      this.advice = advice;
    }
  }

  final Kind kind;
  final String description;
  private final Pattern beginning;

  FileFormat(Kind kind, String description, String beginning) {
    this.kind = kind;
    this.description = description;
    this.beginning = Pattern.compile(beginning, Pattern.DOTALL);
  }

  static Optional<FileFormat> of(BlockDevice file) throws IOException {
    String head = head(file);
    return Stream.of(values())
        .filter(format -> format.beginning.matcher(head).lookingAt())
        .findFirst();
  }

  /** Returns the first block, with one char for each byte. */
  static String head(BlockDevice file) throws IOException {
    return ISO_8859_1.decode(new AlignedReader(file).read(0, ChecksumArea.BLOCK_BYTES)).toString();
  }
}
