package io.mirrorctl.scsi.state;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Objects.requireNonNullElse;

import io.mirrorctl.core.block.SizeLimitedFileIo;
import java.io.IOException;
import java.nio.charset.CharacterCodingException;
import java.nio.file.FileSystemException;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.Optional;

/**
 * A store that keeps a unit's record in a file. The format is defined in docs/reference/formats.md.
 */
public final class FileLunRecordStore implements LunRecordStore {
  private final Path file;

  public FileLunRecordStore(Path file) {
    this.file = file;
  }

  @Override
  public Optional<LunRecord> load() throws IOException {
    try {
      return Optional.of(LunRecordCodec.decode(SizeLimitedFileIo.readText(file)));
    } catch (NoSuchFileException e) {
      return Optional.empty();
    } catch (CharacterCodingException e) {
      throw unusable("it is not a text file");
    } catch (FileSystemException e) {
      throw e;
    } catch (IOException e) {
      throw unusable(requireNonNullElse(e.getMessage(), e.toString()));
    }
  }

  private IOException unusable(String why) {
    return new IOException(
        "%s cannot be used, so the reservations of this LUN are unknown: %s; restore it from a backup, or"
                .formatted(file, why)
            + " remove it once no initiator relies on a reservation, because all reservations"
            + " are lost and fenced initiators can write again");
  }

  @Override
  public void save(LunRecord record) throws IOException {
    SizeLimitedFileIo.replace(file, LunRecordCodec.encode(record).getBytes(UTF_8));
  }
}
