"""Who may read and write a volume: attachments, publications, fences and maps."""
