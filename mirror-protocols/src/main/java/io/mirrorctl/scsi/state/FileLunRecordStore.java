package io.mirrorctl.scsi.state;

import static java.util.Objects.requireNonNullElse;

import io.mirrorctl.core.block.StateFile;
import io.mirrorctl.core.block.StateFile.FailurePolicy;
import java.io.IOException;
import java.nio.charset.CharacterCodingException;
import java.nio.file.FileSystemException;
import java.nio.file.Path;
import java.util.Optional;

/**
 * A store that keeps a unit's record in a file. The format is defined in docs/reference/formats.md.
 */
public final class FileLunRecordStore implements LunRecordStore {
  private final StateFile file;

  public FileLunRecordStore(Path file) {
    this.file = new StateFile(file, FailurePolicy.KEEP_OLD);
  }

  @Override
  public Optional<LunRecord> load() throws IOException {
    try {
      Optional<String> text = file.read();
      return text.isPresent() ? Optional.of(LunRecordCodec.decode(text.get())) : Optional.empty();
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
                .formatted(file.path(), why)
            + " remove it once no initiator relies on a reservation, because all reservations"
            + " are lost and fenced initiators can write again");
  }

  @Override
  public void save(LunRecord record) throws IOException {
    file.write(LunRecordCodec.encode(record));
  }
}
