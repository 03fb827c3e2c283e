@rem The npm scripts begin with `exec`, so that signals reach their program. cmd.exe has none.
@%*
